# Sourced in the root of a checkout: the images of the tests, each built once and kept by the hash of its inputs.
# An image is tenure-test/NAME:KEY, and the one that this run asked for is also tenure-test/NAME.
#   own   set by the caller for an engine of its own (engine.sh), which the caller stops; empty for the one that answers
. scripts/env/cache.sh
. scripts/env/engine.sh
. scripts/env/stand-ins.sh
engine_work=$cache
engine_network=
used_images=
# The legacy builder, which is the one that Debian 12 has: what it builds, BuildKit does too.
export DOCKER_BUILDKIT=0 COMPOSE_DOCKER_CLI_BUILD=0 DOCKER_CLI_HINTS=false

# Waits until no other run uses the cache's images, and starts the engine. The lock is on file descriptor 9.
open_images() {
  exec 9< "$cache"
  flock -n 9 || { say "waiting for another run, which uses the images in $cache"; flock 9; }
  [ -n "$own" ] || return 0
  # docker-cli is a package of its own from Debian 13 on.
  for need in dockerd:docker.io docker:docker-cli debootstrap:debootstrap; do
    command -v "${need%:*}" > /dev/null && continue
    say "installing from this machine's Debian repositories (it stays installed): ${need#*:}"
    sh scripts/env/system-packages.sh --install "${need#*:}"
  done
  use_network apart
  # What a run that was killed has left.
  left=$(docker ps -aq)
  [ -z "$left" ] || docker rm -fv $left > /dev/null
  docker network prune -f > /dev/null
  docker volume prune -f > /dev/null
}

close_images() {
  engine_stop
  engine_network=
  exec 9<&-
}

# use_network shared|apart: a build needs the machine's network. Apart, no container reaches anything outside of it.
use_network() {
  [ -n "$own" ] && [ "$engine_network" != "$1" ] || return 0
  engine_stop
  engine_start "$1"
  engine_network=$1
}

image_id() { docker image inspect -f '{{.Id}}' "$@"; }

# cached_image NAME TEXT FILES COMMAND...: runs `COMMAND... TAG` unless there is an image for these inputs.
cached_image() {
  image_name=tenure-test/$1 image_text=$2 image_files=$3
  # An empty file for each key records its last use.
  uses=$cache_entries/images${own:+-own}/$1
  shift 3
  image_key=$(key_of "$image_text" "$image_files")
  used_images="$used_images $image_name"
  mkdir -p "$uses"
  touch "$uses/$image_key"
  docker tag "$image_name:$image_key" "$image_name" 2> /dev/null && return 0

  use_network shared
  "$@" "$image_name"
  unchanged "$image_key" "$image_text" "$image_files"
  docker tag "$image_name" "$image_name:$image_key"
  say "built $image_name"
  for old in $(expired "$uses"); do
    docker rmi "$image_name:$old" > /dev/null 2>&1 || true
    rm "$uses/$old"
  done
  # The layers of builds that failed or were killed.
  [ -z "$own" ] || docker image prune -f --filter until=24h > /dev/null
}

# report_programs REPORT: tells the ledger the versions of the programs in the images of this run.
report_programs() {
  [ -n "$1" ] || return 0
  docker version -f 'Docker {{.Server.Version}}' >> "$1.programs"
  for used in $(printf '%s\n' $used_images | sort -u); do
    docker run --rm -i --network none --entrypoint sh "$used" < scripts/env/versions.sh >> "$1.programs"
  done
}

# docker_build ARGS... -t TAG
docker_build() {
  docker build ${own:+--network=host} "$@" > "$cache_entries/build.log" 2>&1 || {
    tail -n 60 "$cache_entries/build.log" >&2
    say "building $image_name FAILED"
    return 1
  }
}

# debian_image SUITE: sets $debian to the public image, or to what stands in for it. It is made again after a week,
# and with it every image that has Debian's packages.
debian_image() {
  debian=tenure-test/$1
  made=$(docker image inspect -f '{{.Created}}' "$debian" 2> /dev/null) || made=
  if [ -n "$made" ] && [ "$(date -d "$made" +%s)" -lt "$(date -d '1 week ago' +%s)" ]; then
    docker rmi $(docker image inspect -f '{{join .RepoTags " "}}' "$debian") > /dev/null
  fi
  cached_image "$1" "$(npm config get registry) $(cat "${NODE_EXTRA_CA_CERTS:-/dev/null}")" scripts/env/stand-ins.sh build_debian "$1"
}
build_debian() {
  if [ -n "$own" ]; then
    stand_in_debian "$2" "$1"
  else
    printf 'FROM debian:%s-slim\nRUN date > /etc/image-date\n' "$1" | docker_build --no-cache -t "$2" -
  fi
}

# base_images: sets $debian and $node, the two images from which ./Dockerfile starts, and $bases, which identifies them.
base_images() {
  debian_image trixie
  node=node:26-trixie-slim
  bases="$(image_id "$debian") $(node_modules/node/bin/node -v)"
  [ -n "$own" ] || return 0
  node=tenure-test/node
  cached_image node "$bases" scripts/env/stand-ins.sh build_node
}
build_node() { stand_in_node "$1" "$debian"; }

# product_image NAME TEXT FILES ARGS...: an image of a Dockerfile like ./Dockerfile. ARGS include the context.
product_image() {
  product=$1 text="$2 $bases $DOCKER_BUILDKIT" files=$3
  shift 3
  cached_image "$product" "$text" "$files" docker_build --build-arg DEBIAN="$debian" --build-arg NODE="$node" "$@" -t
}

# The image of an earlier release gets today's Node.js here, which needs a library that its Dockerfile lacks.
earlier_args=--build-arg=PACKAGES=libatomic1

# image_on BASE NAME DOCKERFILE [ARGS...]: a test's image. Its context is the folder of DOCKERFILE.
image_on() {
  base=tenure-test/$1 name=$2 dockerfile=$3
  shift 3
  copied=$(sed -n 's/^COPY \([^-].*\) [^ ]*$/\1/p' "$dockerfile")
  cached_image "$name" "$(image_id "$base") $*" "$dockerfile ${copied:+-C ${dockerfile%/*} $copied}" \
    docker_build --build-arg BASE="$base" "$@" -f "$dockerfile" "${dockerfile%/*}" -t
}

# image_on_tenure NAME DOCKERFILE: like image_on, but a change of src does not install DOCKERFILE's packages again.
# The current build is copied over that of the image which has them.
image_on_tenure() {
  cached_image "$1-packages" "$bases" "$2 Dockerfile bin deploy/containers" \
    docker_build --build-arg BASE=tenure-test/tenure -f "$2" "${2%/*}" -t
  cached_image "$1" "$(image_id "tenure-test/$1-packages" tenure-test/tenure)" '' copy_build
}
copy_build() {
  printf 'FROM %s-packages\nCOPY --from=tenure-test/tenure /usr/lib/tenure /usr/lib/tenure\n' "$1" | docker_build -t "$1" -
}

# machine_image SUITE [POSTGRES]: the tutorial's machine.
machine_image() {
  debian_image "$1"
  image_on "$1" machine test/e2e/containers/machine.Dockerfile --build-arg POSTGRES="${2:-}"
}
