# shellcheck shell=bash
# How .ci/run and .ci/nightly run the Makefile's targets, and report on them. A table of where the time went comes last, also
# after a failure. The failed tests are named just before it.

# In a container the checkout often belongs to somebody else, and then git, which
# tells the build its version, refuses to read it.
export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=safe.directory GIT_CONFIG_VALUE_0=$PWD

logs=$(mktemp -d)
trap 'finish || true; failures; table; rm -rf "$logs"' EXIT

step() { printf '\n=== %s\n' "$*"; }

# skipped WHAT notes something that this machine could not check.
skipped() { echo "NOT CHECKED: $*" >>"$logs/skipped.log"; }

# idle prints the seconds for which the machine's processors have had nothing to do.
idle() { awk -v ticks="$(getconf CLK_TCK)" '$1 == "cpu" { printf "%d", ($5 + $6) / ticks }' /proc/stat; }

# timed NAME COMMAND... runs a command, and adds a row to the table. The command has an input of its own: ansible
# refuses to start where a program before it left the common one non-blocking, as buildah does.
timed() {
  local name=$1 began=$SECONDS idle_before status=0 wall user system TIMEFORMAT='%0R %0U %0S'
  shift
  step "$name"
  idle_before=$(idle)
  # The subshell counts only the processes of this command.
  (time "$@" </dev/null 2>&3 3>&-) 3>&2 2>"$logs/$name.time" || status=$?
  read -r wall user system <"$logs/$name.time"
  echo "--- $name: $wall s"
  [ $status -eq 0 ] || name+=" FAILED"
  printf '%6d %6d %6d %6d  %s\n' "$began" "$wall" $((user + system)) $(($(idle) - idle_before)) "$name" >>"$logs/table"
  return $status
}

# failed_tests prints the failed tests in the output of go test, each with its first two and last two messages: t.Log looks
# like t.Error. Panics, timeouts with the tests that were running, and data races follow.
failed_tests() {
  awk '
    /^=== (RUN|CONT|NAME) |^ *--- FAIL: / { test = $3; continues = 0 }
    /^ *--- FAIL: / && !seen[test]++ { failed[++tests] = test }
    continues { said[test, count[test]] = said[test, count[test]] "\n" $0; continues = 0 }
    /^ +[a-z0-9_]+\.go:[0-9]+: / && !/: log of / { said[test, ++count[test]] = $0; continues = /:$/ }
    /^(panic: |fatal error: |WARNING: DATA RACE|FAIL\t|\t\tTest.*s\)$)/ { rest = rest $0 "\n" }
    END {
      for (t = 1; t <= tests; t++) {
        test = failed[t]
        print "--- FAIL: " test
        for (i = 1; i <= count[test]; i++) if (i <= 2 || i > count[test] - 2) print said[test, i]
      }
      printf "%s", rest
    }'
}

# failures repeats what has failed, since the logs of a test's daemons push that far up.
failures() {
  local target found
  [ -e "$logs/table" ] || return 0
  found=$(sed -n 's/.*  make \(.*\) FAILED$/\1/p' "$logs/table" | while read -r target; do failed_tests <"$logs/$target.log"; done)
  [ -n "$found" ] || return 0
  step "what failed"
  sed -n 1,30p <<<"$found" | cut -c 1-300
}

table() {
  [ -e "$logs/table" ] || return 0
  step "where the $SECONDS s went"
  printf '%6s %6s %6s %6s  %s\n' BEGAN WALL CPU IDLE STEP
  sort -n "$logs/table"
  echo "All are seconds. CPU leaves out the hosts of the lab. IDLE is what the machine's processors left unused meanwhile."
}

# run TARGET [VARIABLE=VALUE...] makes a target.
run() { timed "make $1" make "$@" 2>&1 | tee "$logs/$1.log"; }

# beside TARGET [WRAPPER...] begins a target that measures no time, beside the steps that follow.
declare -A background=()
beside() {
  timed "make $1" "${@:2}" make "$1" >"$logs/$1.log" 2>&1 &
  background[$1]=$!
}

# yielding TARGET begins a target that has no deadlines, with the processor time that the steps that follow leave.
# Linux may share that time among sessions first, so the target has a session of its own, with a low priority too.
yielding() {
  # shellcheck disable=SC2016 # expanded inside
  local low='{ echo 10 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 10 "$@"'
  beside "$1" setsid --wait sh -c "$low" sh
}

# finish waits for the targets that have begun, and prints their output.
finish() {
  local target status=0
  for target in "${!background[@]}"; do
    wait "${background[$target]}" || status=$?
    unset "background[$target]"
    cat "$logs/$target.log"
  done
  return $status
}

# conclude says that all has passed, and names what the steps could not check.
conclude() {
  local unchecked
  unchecked=$(cat "$logs"/*.log | sed -n 's/.*NOT CHECKED: //p' | sort -u)
  if [ -n "$unchecked" ]; then
    step "good in $SECONDS s, as far as it was checked. NOT CHECKED on this machine:"
    echo "$unchecked"
  else
    step "all good in $SECONDS s"
  fi
}
