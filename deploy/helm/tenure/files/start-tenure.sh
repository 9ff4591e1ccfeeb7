# fsGroup can make the data directory group-writable, which PostgreSQL refuses.
[ ! -d /var/lib/postgresql/data ] || chmod 700 /var/lib/postgresql/data
[ ! -s /run/postgresql/zone ] || export TENURE_TAGS_ZONE_FILE=/run/postgresql/zone
exec tenure /etc/tenure/tenure.yml
