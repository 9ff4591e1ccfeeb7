password=$(sed 's/"/""/g' /etc/passwords/pgbouncer)
umask 077
printf '"pgbouncer_admin" "%s"\n' "$password" > /run/pgbouncer/users.txt
# The daemons test this route before they resume PgBouncer, so it cannot be the loopback address.
echo "* = host=$POD_IP port=5000" > /run/pgbouncer/databases.ini
exec pgbouncer /etc/proxy/pgbouncer.ini
