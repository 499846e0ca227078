# What the basic and the extra tests share. They set `logs` and source this file from the root of the repository.

[ -z "${CARGO_TARGET_DIR:-}" ] ||
  export MESOS_BIN_DIR=${MESOS_BIN_DIR:-$(realpath -m "$CARGO_TARGET_DIR/debug")}

workers=${TEST_WORKERS:-6}
failed=()
times=()
passed=0
started=$SECONDS

step() { # name, command...
  local name=$1 from=$SECONDS
  shift
  echo
  echo "=== $name"
  if "$@"; then
    passed=$((passed + 1))
    echo "=== $name: passed ($((SECONDS - from)) s)"
  else
    failed+=("$name")
    echo "=== $name: FAILED ($((SECONDS - from)) s)"
  fi
  times+=("$(printf '%6d s  %s' $((SECONDS - from)) "$name")")
}

begin() { # name, command...: in the background, until `end name`
  local name=$1
  shift
  : >"$logs/$name.log"
  "$@" >"$logs/$name.log" 2>&1 &
  declare -g "pid_$name=$!"
}

end() { # name: shows its output so far, and the rest as it comes
  local pid=pid_$1
  tail --pid="${!pid}" --follow --lines=+1 "$logs/$1.log"
  wait "${!pid}"
}

# Ctrl-C does not reach the steps in the background.
end_tree() { # process
  local children child
  children=$(ps -o pid= --ppid "$1")

  # The test runner ends its daemons itself.
  if [[ $(ps -o args= "$1") != *compat-tests/run* ]]; then
    for child in $children; do end_tree "$child"; done
  fi
  kill "$1" 2>/dev/null
}
trap 'for job in $(jobs -pr); do end_tree $job; done' EXIT
# Otherwise the next step would start after one that handles the signal.
trap 'exit 130' INT

# Without Apache Mesos 1.11.0, ours is tested alone, and the summary says so.
has_oracle() {
  [ -e .cache/oracle/.complete ]
}

# Exits before anything is written, if the tests cannot run here.
check_machine() { # arguments of scripts/internal/install-test-dependencies...
  local found directory
  for directory in . .cache "$logs" "${CARGO_TARGET_DIR:-target}"; do
    if [ -e "$directory" ] && [ ! -w "$directory" ]; then
      echo "$directory is not writable. Take it over with: sudo chown -R $UID '$PWD'" >&2
      exit 1
    fi
  done

  found=$(scripts/internal/install-test-dependencies "$@" | tee >(cat >&2)) || exit 1

  rm -rf "$logs"
  mkdir -p "$logs"
  echo "$found" >"$logs/machine.log"
}

# Installs the tier's clients and Apache Mesos 1.11.0, which only CI requires.
set_up() { # tier
  local target=ours
  [ -z "${CI:-}" ] || [ "$(uname -m)" != x86_64 ] || target=upstream
  compat-tests/run --set-up --tier="$1" --target=$target
}

build_programs() {
  cargo build --workspace --locked --lib --bins --examples
}

# At the lowest priority, because it runs beside the suites.
build_rust_tests() {
  nice -n 19 cargo build --workspace --lib --bins --examples --tests --locked
}

black_box() { # name of the report, workers, arguments of compat-tests/run...
  compat-tests/run --workers="$2" --report-dir="$logs/$1" ${CI:+--strict} "${@:3}" 2>&1 |
    tee -i "$logs/$1.suites.log"
}

not_shown() {
  local report
  cat "$logs"/{machine,set_up,tidy,dependencies,guest,without_root}.log 2>/dev/null |
    sed -n '/^SKIPPED: /{ s///; /:$/N; p; }'
  # What tests say who end early for want of something, by the name of the test.
  awk '/^---- .* stdout ----$/ { name = $2 } /^SKIPPED/ { print name ": " $0 }' "$logs/rust.log" 2>/dev/null

  for report in "$logs"/*/report.txt; do
    sed -n '/^could not be shown on this machine/,/^$/p' "$report" 2>/dev/null |
      sed "1s|^|$report: |; /^$/d"
  done
}

summary() {
  local name causes
  echo
  # A step that began in the background counts only for as long as the run waited for it.
  echo "=== time of each step"
  printf '%s\n' "${times[@]}"
  echo
  echo "=== what could not be shown on this machine"
  not_shown | grep . || echo "nothing in the steps that ran"
  echo
  # The causes again, for readers who see only the end: a run also fails for a skip, the ledger or a pytest process that breaks.
  causes='FAILED [^/]*::|ledger.toml: |ERROR suites/|INTERNALERROR|stopped early: |pytest exited '
  grep -saHE -m 20 "^($causes)" "$logs"/{*.suites,without_root}.log | cut -c1-340
  echo "took $((SECONDS - started)) s"
  for name in "${failed[@]:-}"; do [ -n "$name" ] && echo "FAILED: $name"; done
  echo "steps: $passed passed, ${#failed[@]} failed"
  [ ${#failed[@]} -eq 0 ]
}
