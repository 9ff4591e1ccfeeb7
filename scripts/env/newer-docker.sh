# Sourced after images.sh: Debian 13's docker, with BuildKit (buildx) and compose 2, for a machine whose Debian has
# older ones. The packages are fetched in a container of IMAGE (a Debian 13) and unpacked in the cache; nothing is installed.

# newer_docker IMAGE: puts them first in PATH, and turns BuildKit on.
newer_docker() {
  use_network shared
  cached docker "$(image_id "$1")" scripts/env/newer-docker.sh unpack_docker "$1"
  export DOCKER_CONFIG="$cache_entries/docker-config" PATH="$entry/usr/bin:$PATH" DOCKER_BUILDKIT=1
  mkdir -p "$DOCKER_CONFIG/cli-plugins"
  ln -sf "$entry"/usr/libexec/docker/cli-plugins/* "$DOCKER_CONFIG/cli-plugins/"
  [ -z "$own" ] || docker builder prune -f --filter until=336h > /dev/null
}
unpack_docker() {
  docker run --rm ${own:+--network=host} "$1" sh -ec '
    apt-get -qq update
    cd /tmp
    apt-get -qq -o APT::Sandbox::User=root download docker-cli docker-buildx docker-compose
    for one in *.deb; do dpkg-deb -x "$one" unpacked; done
    tar -C unpacked -c usr/bin/docker usr/libexec/docker' | tar -C "$2" -x
}
