# The passwords of the cluster. Change them with tenurectl rotate. Those in main.yml take precedence.

superuser: test-only-superuser
replication: test-only-replication
rewind: test-only-rewind

# The user admin of the REST API and the dashboard.
api: test-only-api
pgbouncer: test-only-pgbouncer
