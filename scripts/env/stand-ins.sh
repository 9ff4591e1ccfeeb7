# Sourced: the public base images, or what stands in for them where no registry of images is reached.
# Made from Debian's and npm's own packages. Needs root and debootstrap.

# debian_with MAJOR: the first Debian that has this PostgreSQL.
debian_with() {
  case $1 in
    15) echo bookworm ;;
    17) echo trixie ;;
    18) echo forky ;;
    *) echo "PostgreSQL: found \"$1\"; allowed: 15, 17, 18" >&2; return 2 ;;
  esac
}

# stand_in_debian NAME SUITE: a minimal Debian. On a machine that reaches npm's registry through an
# authority or a registry of its own, npm in the container has to know it too.
stand_in_debian() {
  root=$engine_work/debian
  # A debootstrap that was killed may have left /proc mounted there.
  umount -q "$root/proc" "$root/sys" 2> /dev/null || true
  rm -rf --one-file-system "$root"
  # As the public image has it: what is thrown away when it breaks need not be on the disk at every step.
  mkdir -p "$root/etc/dpkg/dpkg.cfg.d"
  echo force-unsafe-io > "$root/etc/dpkg/dpkg.cfg.d/docker-apt-speedup"
  if [ "$2" = forky ] || [ "$2" = sid ]; then
    # Not released: its index is valid for a week, and a mirror may be further behind. Signatures are checked all the same.
    mkdir -p "$root/etc/apt/apt.conf.d"
    echo 'Acquire::Check-Valid-Until "false";' > "$root/etc/apt/apt.conf.d/lagging-mirror"
  fi
  # sid's script is that of all of them; an older debootstrap does not know the newest by name.
  debootstrap --variant=minbase --include=ca-certificates "$2" "$root" "" sid > "$engine_work/debootstrap.log" 2>&1 || {
    tail -n 20 "$engine_work/debootstrap.log" >&2
    return 1
  }
  # Only this suite has the PgBouncer of Debian 12 that init accepts.
  [ "$2" != bookworm ] || echo 'deb http://deb.debian.org/debian-security bookworm-security main' >> "$root/etc/apt/sources.list"
  set -- "$1"
  if [ -n "${NODE_EXTRA_CA_CERTS:-}" ]; then
    cp "$NODE_EXTRA_CA_CERTS" "$root/etc/ssl/machine-ca.crt"
    set -- "$1" --change "ENV NODE_EXTRA_CA_CERTS=/etc/ssl/machine-ca.crt"
  fi
  registry=$(npm config get registry 2> /dev/null || true)
  [ -z "$registry" ] || set -- "$@" --change "ENV npm_config_registry=$registry"
  name=$1
  shift
  rm -rf "$root"/var/cache/apt/archives/*.deb "$root"/var/lib/apt/lists/*
  tar -C "$root" -c . | docker import "$@" - "$name" > /dev/null
  rm -rf "$root"
}

# stand_in_node NAME BASE: BASE with the checkout's Node and the newest npm that belongs to it.
stand_in_node() {
  context=$engine_work/node
  rm -rf "$context"
  mkdir "$context"
  cp node_modules/node/bin/node "$context/node"
  npm install --prefix "$context/npm" --no-save --no-package-lock --no-audit --no-fund --loglevel=error npm@11
  cat > "$context/Dockerfile" << 'DOCKERFILE'
ARG BASE
FROM ${BASE}
RUN apt-get update && apt-get install -y --no-install-recommends libatomic1 && rm -rf /var/lib/apt/lists/*
COPY node /usr/local/bin/node
COPY npm/node_modules/npm /usr/local/lib/node_modules/npm
RUN ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm
DOCKERFILE
  docker build -q --network=host --build-arg BASE="$2" -t "$1" "$context" > /dev/null
  rm -rf "$context"
}
