# The passwords of the cluster. Joining machines receive them from this file; the daemon reads main.yml.

superuser: test-only-superuser
replication: test-only-replication
rewind: test-only-rewind

# The user admin of the REST API and the dashboard.
api: test-only-api
pgbouncer: test-only-pgbouncer
