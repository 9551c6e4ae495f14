# What a playbook for a new application does. A second run changes nothing.
- hosts: all
  gather_facts: false
  ignore_errors: true
  collections: [community.postgresql]
  module_defaults:
    postgresql_db: &server {port: "{{ lookup('env', 'PGPORT') }}", login_user: "{{ lookup('env', 'PGUSER') }}"}
    postgresql_ext: *server
    postgresql_membership: *server
    postgresql_privs: *server
    postgresql_query: *server
    postgresql_schema: *server
    postgresql_table: *server
    postgresql_user: *server
  tasks:
    - name: the owner
      postgresql_user: {name: acme, password: secret, role_attr_flags: CREATEDB, comment: Owns the shop}
    - name: a group
      postgresql_user: {name: readers, role_attr_flags: NOLOGIN}
    - name: a database
      postgresql_db: {name: acme, owner: acme, conn_limit: "50"}
    - name: a database with another encoding
      postgresql_db: {name: old-shop, encoding: LATIN1, lc_collate: C, lc_ctype: C, template: template0}
    - name: an extension
      postgresql_ext: {db: acme, name: pg_trgm}
    - name: a schema
      postgresql_schema: {db: acme, name: shop, owner: acme}
    - name: a table
      postgresql_table: {db: acme, name: shop.products, owner: acme, columns: [id serial PRIMARY KEY, name text UNIQUE]}
    - name: a row
      postgresql_query:
        db: acme
        query: INSERT INTO shop.products (name) VALUES ('anvil') ON CONFLICT DO NOTHING
    - name: a user with privileges, in one transaction
      postgresql_user: {db: acme, name: django, password: secret, priv: "CONNECT/shop.products:SELECT", expires: infinity}
    - name: a membership
      postgresql_membership: {group: readers, target_role: django}
    - name: a privilege on the database, from postgres
      postgresql_privs: {db: postgres, type: database, obj: acme, role: readers, privs: TEMPORARY}
    - name: the schema is open to the group
      postgresql_privs: {db: acme, type: schema, obj: shop, role: readers, privs: USAGE}
    - name: and so are its tables
      postgresql_privs: {db: acme, schema: shop, objs: ALL_IN_SCHEMA, role: readers, privs: SELECT}
    - name: and its future tables
      postgresql_privs: {db: acme, type: default_privs, schema: shop, objs: TABLES, role: readers, privs: SELECT, target_roles: acme}
    - name: the user logs in and reads
      postgresql_query: {db: acme, login_user: django, login_password: secret, query: SELECT name FROM shop.products}
      register: products
      failed_when: "products.query_result != [{'name': 'anvil'}]"
