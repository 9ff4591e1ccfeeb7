# Sourced: Debian 13's docker, with BuildKit (buildx) and compose 2, for a machine whose Debian has older ones.
# The packages are fetched in a container of IMAGE (a Debian 13) and unpacked below engine_work; nothing is installed.

# newer_docker IMAGE: puts them first in PATH, and turns BuildKit on.
newer_docker() {
  tools=$engine_work/tools
  if [ ! -x "$tools/usr/bin/docker" ]; then
    mkdir -p "$tools"
    docker run --rm ${own:+--network=host} "$1" sh -ec '
      apt-get -qq update
      cd /tmp
      apt-get -qq -o APT::Sandbox::User=root download docker-cli docker-buildx docker-compose
      for one in *.deb; do dpkg-deb -x "$one" unpacked; done
      tar -C unpacked -c usr/bin/docker usr/libexec/docker' 2> "$engine_work/tools.log" | tar -C "$tools" -x || {
      cat "$engine_work/tools.log" >&2
      return 1
    }
  fi
  mkdir -p "$engine_work/docker/cli-plugins"
  ln -sf "$tools"/usr/libexec/docker/cli-plugins/* "$engine_work/docker/cli-plugins/"
  export DOCKER_CONFIG="$engine_work/docker" PATH="$tools/usr/bin:$PATH" DOCKER_BUILDKIT=1
}
