default_connection: postgresql
connections:
  postgresql:
    arunit: { database: <%= ENV["PGDATABASE"] %>, min_messages: warning }
    arunit_without_prepared_statements: { database: <%= ENV["PGDATABASE"] %>, min_messages: warning, prepared_statements: false }
    arunit2: { database: other, port: <%= ENV["CLIENT_PORTS"].split.first %>, min_messages: warning }
