# How .ci/run runs one job, and when a job gets a second try. It sets $folder, $checks, $reports and $status.
# Each of suite, files, unstable, check and containers succeeds if its job ran and passed at the first try.

title() { echo "== $* (at $((SECONDS / 60)) min $((SECONDS % 60)) s)"; }

failed() { status=1; return 1; }

# suite NAME COMMAND...
# Files whose failures are all known to be harmless (test/support/retries.ts) run once more. The summary names them.
suite() {
  local report=$folder/$1 again
  shift
  reports+=("$report")
  TENURE_TEST_REPORT=$report "$@" && return
  again=$(node .ci/results.mjs again "$report")
  [ -n "$again" ] || failed || return
  title once more: $again
  TENURE_TEST_REPORT=$report.again TENURE_TEST_PART=files sh scripts/env/test.sh $again || failed
  return 1
}

# files NAME FILE...
# Runs test files with the programs that test.sh provides, on the build that exists.
files() { suite "$1" env TENURE_TEST_PART=files sh scripts/env/test.sh "${@:2}"; }

# unstable NAME VERSIONS FILE...
# Runs test files on Debian's newest programs. The second try of `suite` would use the installed ones.
unstable() {
  reports+=("$folder/$1")
  TENURE_TEST_REPORT=$folder/$1 sh scripts/env/test-unstable.sh "${@:2}" || failed
}

in_memory() { sh scripts/env/in-memory.sh "$@"; }

# Lets containers.sh tell the enclosing `check` that Docker cannot run.
with_docker() { TENURE_TEST_REPORT=$folder/$name "$@"; }

# The exit code of a run that failed but broke no guarantee (test/support/lab/failures.ts).
HARMLESS=75

# check NAME COMMAND...
# Counts as one test. Only the exit code $HARMLESS earns a second try.
check() {
  local name=$1 log=$folder/$1.log result=passed code=0 first
  shift
  "$@" 2>&1 | tee "$log" || code=$?
  if [ "$code" = "$HARMLESS" ]; then
    first=$(cause "$log")
    result="at the second try, after: ${first}passed"
    code=0
    "$@" 2>&1 | tee "$log" || code=$?
  fi
  [ "$code" = 0 ] || result="failed: $(cause "$log")(exit code $code)"
  ! lacks_docker "$name" || return
  echo "$name $result" >> "$checks"
  [ "$result" = passed ]
}

# containers NAME TASK ARGS...
# ARGS go to containers.sh, which makes the second try itself and names its report after TASK.
containers() {
  local name=$1 task=$2 code=0
  shift 2
  TENURE_TEST_REPORT=$folder/$name sh scripts/env/containers.sh "$@" || failed || code=1
  ! lacks_docker "$name" || return
  reports+=("$folder/$name.$task")
  return "$code"
}

# lacks_docker NAME
# Succeeds, and tells the summary, if containers.sh could not run that part.
lacks_docker() {
  [ -e "$folder/$1.unavailable" ] || return 1
  cp "$folder/$1.unavailable" "$folder/containers.unavailable"
  skipped "$1" 'Docker cannot run here'
}

# skipped WHAT REASON
skipped() { echo "SKIPPED $1: $2" >> "$checks"; }

cause() { (grep -m 3 '^VIOLATION' "$1" || tail -n 5 "$1") | tr '\n' ' '; }
