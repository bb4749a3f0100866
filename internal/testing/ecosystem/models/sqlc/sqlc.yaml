version: "2"
sql:
  - engine: postgresql
    schema: schema.sql
    queries: schema.sql
    gen:
      go:
        package: sqlc
        out: .
