# A machine whose only PostgreSQL server is one that no Debian release has. The context is its prefix from conda-forge.
# Debian's newer psql stays, and so do its pg_createcluster and its units.
ARG BASE
FROM ${BASE}
ARG MAJOR
ARG PREFIX
RUN DEBIAN_FRONTEND=noninteractive apt-get remove -y "postgresql-$(ls /usr/lib/postgresql)" \
 && mkdir -p "$(dirname "$PREFIX")" \
 && ln -s "/usr/lib/postgresql/$MAJOR" "$PREFIX"
COPY . /usr/lib/postgresql/$MAJOR
# Debian's clients look for the socket in the first directory, and this build's in the second.
RUN echo "unix_socket_directories = '/var/run/postgresql, /tmp'" \
      >> "$(find "/usr/lib/postgresql/$MAJOR/share" -name postgresql.conf.sample)"
