# Three members behind HAProxy. Put the image where the nodes can pull it, name it below, and:
#
#	kubectl create secret generic db --from-literal=quorum=$(openssl rand -hex 16) \
#		--from-literal=postgres_password=$(openssl rand -hex 16)
#	kubectl apply -f statefulset.yaml
#
# Applications connect to service "db", which leads to the writer. "db-read" leads to any member.
# Over a cluster that is running, follow "Upgrading" in doc/operating/containers.md.
apiVersion: v1
kind: Service
metadata:
  name: db
spec:
  selector: { app: db-proxy }
  ports:
    - { name: sql, port: 5432, targetPort: 5000 }
---
apiVersion: v1
kind: Service
metadata:
  name: db-read
spec:
  selector: { app: db-proxy }
  ports:
    - { name: sql, port: 5432, targetPort: 5001 }
---
# This is contrib/haproxy/haproxy.cfg without its comments.
apiVersion: v1
kind: ConfigMap
metadata:
  name: db-proxy
data:
  haproxy.cfg: |
    global
        presetenv QUORUM_WRITER_BIND :5000
        presetenv QUORUM_READER_BIND :5001
        presetenv QUORUM_REPLICA_BIND :5002
        presetenv QUORUM_HTTP_PORT 8008
        presetenv QUORUM_WRITER_PATH /writer
        presetenv QUORUM_READER_PATH /readable
        presetenv QUORUM_REPLICA_PATH /replica
        presetenv QUORUM_RELOAD_GRACE 30s
        hard-stop-after "$QUORUM_RELOAD_GRACE"
        set-var proc.quorum_writers int(127)
        set-var proc.quorum_readers int(127)
        set-var proc.quorum_replicas int(127)
        max-spread-checks 1ms
        fd-hard-limit 50000
    .if defined(QUORUM_DNS)
    resolvers members
        parse-resolv-conf
        hold nx 24d
        hold refused 24d
        hold timeout 24d
        hold other 24d
    .endif
    defaults
        mode tcp
        timeout connect 1s
        timeout check 1s
        option redispatch 1
        timeout client 24d
        timeout server 24d
        option tcpka
        default-server check port "$QUORUM_HTTP_PORT" fall 3 rise 1 on-marked-down shutdown-sessions
    .if defined(QUORUM_DNS)
        default-server resolvers members resolve-prefer ipv4 init-addr 127.0.0.254
    .endif
    listen writer
        bind "$QUORUM_WRITER_BIND"
        option httpchk
        http-check connect default
        http-check send meth GET uri "$QUORUM_WRITER_PATH"
        http-check expect error-status L7OKC ! string "waits for its lease"
        http-check expect status 200
        http-check set-var(proc.quorum_writers) srv_id,cpl,and(proc.quorum_writers)
        default-server inter 500ms fastinter 100ms downinter 200ms
        server member1 "${QUORUM_MEMBER_1[*]}" id 1 on-marked-up shutdown-backup-sessions
        acl unchecked srv_is_up(member1),mul(1),and(proc.quorum_writers) -m bool
    .if defined(QUORUM_MEMBER_2)
        server member2 "${QUORUM_MEMBER_2[*]}" id 2 backup
        acl unchecked srv_is_up(member2),mul(2),and(proc.quorum_writers) -m bool
    .endif
    .if defined(QUORUM_MEMBER_3)
        server member3 "${QUORUM_MEMBER_3[*]}" id 4 backup
        acl unchecked srv_is_up(member3),mul(4),and(proc.quorum_writers) -m bool
    .endif
    .if defined(QUORUM_MEMBER_4)
        server member4 "${QUORUM_MEMBER_4[*]}" id 8 backup
        acl unchecked srv_is_up(member4),mul(8),and(proc.quorum_writers) -m bool
    .endif
    .if defined(QUORUM_MEMBER_5)
        server member5 "${QUORUM_MEMBER_5[*]}" id 16 backup
        acl unchecked srv_is_up(member5),mul(16),and(proc.quorum_writers) -m bool
    .endif
    .if defined(QUORUM_MEMBER_6)
        server member6 "${QUORUM_MEMBER_6[*]}" id 32 backup
        acl unchecked srv_is_up(member6),mul(32),and(proc.quorum_writers) -m bool
    .endif
    .if defined(QUORUM_MEMBER_7)
        server member7 "${QUORUM_MEMBER_7[*]}" id 64 backup
        acl unchecked srv_is_up(member7),mul(64),and(proc.quorum_writers) -m bool
    .endif
        acl unchecked var(proc.quorum_writers) -m int 127
        tcp-request inspect-delay 2s
        tcp-request content reject if unchecked WAIT_END
    listen readers
        bind "$QUORUM_READER_BIND"
        balance leastconn
        option httpchk
        http-check connect default
        http-check send meth GET uri "$QUORUM_READER_PATH"
        http-check expect rstring .
        http-check set-var(proc.quorum_readers) srv_id,cpl,and(proc.quorum_readers)
        http-check expect error-status L7OKC ! string "is drained"
        http-check expect status 200-399
        default-server inter 1s
        server member1 "${QUORUM_MEMBER_1[*]}" id 1
        acl unchecked srv_is_up(member1),mul(1),and(proc.quorum_readers) -m bool
    .if defined(QUORUM_MEMBER_2)
        server member2 "${QUORUM_MEMBER_2[*]}" id 2
        acl unchecked srv_is_up(member2),mul(2),and(proc.quorum_readers) -m bool
    .endif
    .if defined(QUORUM_MEMBER_3)
        server member3 "${QUORUM_MEMBER_3[*]}" id 4
        acl unchecked srv_is_up(member3),mul(4),and(proc.quorum_readers) -m bool
    .endif
    .if defined(QUORUM_MEMBER_4)
        server member4 "${QUORUM_MEMBER_4[*]}" id 8
        acl unchecked srv_is_up(member4),mul(8),and(proc.quorum_readers) -m bool
    .endif
    .if defined(QUORUM_MEMBER_5)
        server member5 "${QUORUM_MEMBER_5[*]}" id 16
        acl unchecked srv_is_up(member5),mul(16),and(proc.quorum_readers) -m bool
    .endif
    .if defined(QUORUM_MEMBER_6)
        server member6 "${QUORUM_MEMBER_6[*]}" id 32
        acl unchecked srv_is_up(member6),mul(32),and(proc.quorum_readers) -m bool
    .endif
    .if defined(QUORUM_MEMBER_7)
        server member7 "${QUORUM_MEMBER_7[*]}" id 64
        acl unchecked srv_is_up(member7),mul(64),and(proc.quorum_readers) -m bool
    .endif
        acl unchecked var(proc.quorum_readers) -m int 127
        tcp-request inspect-delay 2s
        tcp-request content reject if unchecked WAIT_END
    listen replicas
        bind "$QUORUM_REPLICA_BIND"
        balance leastconn
        option httpchk
        http-check connect default
        http-check send meth GET uri "$QUORUM_REPLICA_PATH"
        http-check expect rstring .
        http-check set-var(proc.quorum_replicas) srv_id,cpl,and(proc.quorum_replicas)
        http-check expect error-status L7OKC ! string "is drained"
        http-check expect status 200-399
        default-server inter 1s
        server member1 "${QUORUM_MEMBER_1[*]}" id 1
        acl unchecked srv_is_up(member1),mul(1),and(proc.quorum_replicas) -m bool
    .if defined(QUORUM_MEMBER_2)
        server member2 "${QUORUM_MEMBER_2[*]}" id 2
        acl unchecked srv_is_up(member2),mul(2),and(proc.quorum_replicas) -m bool
    .endif
    .if defined(QUORUM_MEMBER_3)
        server member3 "${QUORUM_MEMBER_3[*]}" id 4
        acl unchecked srv_is_up(member3),mul(4),and(proc.quorum_replicas) -m bool
    .endif
    .if defined(QUORUM_MEMBER_4)
        server member4 "${QUORUM_MEMBER_4[*]}" id 8
        acl unchecked srv_is_up(member4),mul(8),and(proc.quorum_replicas) -m bool
    .endif
    .if defined(QUORUM_MEMBER_5)
        server member5 "${QUORUM_MEMBER_5[*]}" id 16
        acl unchecked srv_is_up(member5),mul(16),and(proc.quorum_replicas) -m bool
    .endif
    .if defined(QUORUM_MEMBER_6)
        server member6 "${QUORUM_MEMBER_6[*]}" id 32
        acl unchecked srv_is_up(member6),mul(32),and(proc.quorum_replicas) -m bool
    .endif
    .if defined(QUORUM_MEMBER_7)
        server member7 "${QUORUM_MEMBER_7[*]}" id 64
        acl unchecked srv_is_up(member7),mul(64),and(proc.quorum_replicas) -m bool
    .endif
        acl unchecked var(proc.quorum_replicas) -m int 127
        tcp-request inspect-delay 2s
        tcp-request content reject if unchecked WAIT_END
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: db-proxy
spec:
  replicas: 2
  selector:
    matchLabels: { app: db-proxy }
  template:
    metadata:
      labels: { app: db-proxy }
    spec:
      automountServiceAccountToken: false
      containers:
        - name: haproxy
          image: haproxy:lts
          env:                        # HAProxy uses no search domains
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: QUORUM_DNS, value: 'on' }
            - { name: QUORUM_MEMBER_1, value: 'db-0.db-members.$(NAMESPACE).svc.cluster.local:5432' }
            - { name: QUORUM_MEMBER_2, value: 'db-1.db-members.$(NAMESPACE).svc.cluster.local:5432' }
            - { name: QUORUM_MEMBER_3, value: 'db-2.db-members.$(NAMESPACE).svc.cluster.local:5432' }
          readinessProbe:
            tcpSocket: { port: 5000 }
          volumeMounts:
            - { name: configuration, mountPath: /usr/local/etc/haproxy, readOnly: true }
      volumes:
        - name: configuration
          configMap: { name: db-proxy }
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
          args: [-c, quorum.database=shop,
            -c, 'quorum.peers=db-0.db-members,db-1.db-members,db-2.db-members']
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
