# After provision.yml: the application's database is copied in two ways, and then removed with its roles.
- hosts: all
  gather_facts: false
  ignore_errors: true
  collections: [community.postgresql]
  module_defaults:
    postgresql_db: &server {port: "{{ lookup('env', 'PGPORT') }}", login_user: "{{ lookup('env', 'PGUSER') }}"}
    postgresql_info: *server
    postgresql_owner: *server
    postgresql_query: *server
    postgresql_user: *server
  tasks:
    - name: a survey of all databases
      postgresql_info: {filter: "databases,roles"}
      register: survey
      failed_when: survey.databases.acme.owner != 'acme'
    - name: a copy by template
      postgresql_db: {name: staging, template: acme}
    - name: a new name
      postgresql_db: {name: staging, state: rename, target: archive}
    - name: a dump
      postgresql_db: {name: acme, state: dump, target: "{{ lookup('env', 'HOME') }}/acme.sql"}
    - name: an empty database
      postgresql_db: {name: restored}
    - name: the restore
      postgresql_db: {name: restored, state: restore, target: "{{ lookup('env', 'HOME') }}/acme.sql", target_opts: --set ON_ERROR_STOP=1}
    - name: both copies take a row
      postgresql_query:
        db: "{{ item }}"
        query: INSERT INTO shop.products (name) VALUES ('rocket') RETURNING (SELECT count(*) FROM shop.products) AS before
      register: products
      failed_when: "products.query_result != [{'before': 1}]"
      loop: [archive, restored]
    - name: the databases are dropped
      postgresql_db: {name: "{{ item }}", state: absent, force: true}
      loop: [acme, restored]
    - name: the owner stays while the archive has its objects
      postgresql_user: {name: acme, state: absent, fail_on_user: false}
      register: removal
      failed_when: removal.user_removed
    - name: another role gets them
      postgresql_owner: {db: archive, new_owner: django, reassign_owned_by: acme}
    - name: its default privileges go
      postgresql_query: {db: archive, query: DROP OWNED BY acme}
    - name: the owner goes
      postgresql_user: {name: acme, state: absent}
