# Three members. Put the image where the nodes can pull it, name it below, and:
#
#	kubectl create secret generic db --from-literal=quorum=$(openssl rand -hex 16) \
#		--from-literal=postgres_password=$(openssl rand -hex 16)
#	kubectl apply -f statefulset.yaml
#
# Applications connect to service "db".
apiVersion: v1
kind: Service
metadata:
  name: db
spec:
  selector: { app: db }
  ports:
    - { name: sql, port: 5432 }
---
# The members' own names. They must resolve before a member is ready, or none ever is.
apiVersion: v1
kind: Service
metadata:
  name: db-members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: db }
  ports:
    - { name: sql, port: 5432 }
    - { name: peer, port: 7432 }
    - { name: http, port: 8008 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: db
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: db }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: db
spec:
  serviceName: db-members
  replicas: 3
  podManagementPolicy: Parallel       # no member is ready alone
  selector:
    matchLabels: { app: db }
  template:
    metadata:
      labels: { app: db }
    spec:
      automountServiceAccountToken: false     # it would be mounted within /run/secrets
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: db }
      containers:
        - name: postgres
          image: pg_quorum
          imagePullPolicy: IfNotPresent
          args: [-c, quorum.database=shop, -c, 'quorum.peers=db-0.db-members,db-1.db-members,db-2.db-members']
          ports:
            - { name: sql, containerPort: 5432 }
            - { name: peer, containerPort: 7432 }
            - { name: http, containerPort: 8008 }
          readinessProbe:
            httpGet: { path: /ready, port: 8008 }
            periodSeconds: 2
          # A restart brings no majority back, and shortens no recovery: these ask only for the process.
          startupProbe:
            tcpSocket: { port: 5432 }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            tcpSocket: { port: 5432 }
          volumeMounts:
            - { name: data, mountPath: /var/lib/postgresql }
            - { name: secrets, mountPath: /run/secrets, readOnly: true }
            - { name: shm, mountPath: /dev/shm }
      volumes:
        - name: secrets
          secret: { secretName: db, defaultMode: 288 }    # 0440
        - name: shm
          emptyDir: { medium: Memory }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
