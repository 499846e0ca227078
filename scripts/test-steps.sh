# What scripts/test and scripts/test-extra share. They set `logs` and source this file from the root of the repository.

# The folders of compat-tests/suites that scripts/test leaves to scripts/test-extra.
extra_folders=kit,packaging

rm -rf "$logs"
mkdir -p "$logs"
failed=()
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
}

begin() { # name, command...: in the background, until `end name`
  local name=$1
  shift
  "$@" >"$logs/$name.log" 2>&1 &
  declare -g "pid_$name=$!"
}

end() { # name
  local pid=pid_$1 status=0
  wait "${!pid}" || status=$?
  cat "$logs/$1.log"
  return $status
}

# Without Python 2.7 there is no Apache Mesos 1.11.0: then ours is tested alone, and the end says so.
has_oracle() {
  python3 compat-tests/oracle/install.py --possible
}

prepare() {
  local target=ours
  step "what the tests need" scripts/install-test-dependencies
  ! has_oracle || target=upstream
  begin set_up compat-tests/run --set-up --target=$target
  step "programs" cargo build --workspace --locked --lib --bins --examples
  step "Apache Mesos 1.11.0 and the clients of the black-box suite" end set_up
}

# At the lowest priority, because it runs beside the suites.
build_rust_tests() {
  nice -n 19 cargo build --workspace --lib --bins --examples --tests --locked
}

black_box() { # target, first port, workers, arguments of compat-tests/run...
  local target=$1 first=$2 workers=$3
  shift 3
  COMPAT_PORTS=$first-$((first + workers * 500 - 1)) \
    begin "$target" compat-tests/run --target="$target" --workers="$workers" --report-dir="$logs/$target" "$@"
  echo "progress: $logs/$target.log"
  end "$target"
}

not_shown() {
  sed -n 's/^SKIPPED: //p' "$logs/tidy.log" "$logs/dependencies.log" "$logs/guest.log" 2>/dev/null
  # What tests say who end early for want of something, by the name of the test.
  awk '/^---- .* stdout ----$/ { name = $2 } /^SKIPPED/ { print name ": " $0 }' "$logs/rust.log" 2>/dev/null
  has_oracle || echo "Apache Mesos 1.11.0 itself, beside which ours is tested: no Python 2.7 (PYTHON2)"
  local target
  for target in upstream ours; do
    sed -n '/^could not be shown on this machine/,/^$/p' "$logs/$target/report.txt" 2>/dev/null | sed "1s/^/target $target: /; /^$/d"
  done
}

summary() {
  local target name
  echo
  echo "=== what could not be shown on this machine"
  not_shown | grep . || echo "nothing: all was there"
  echo
  grep -sh '^UNSTEADY' "$logs/upstream/report.txt"
  # The causes again, for readers who see only the end: a run also fails for a skip, the ledger or a pytest process that breaks.
  for target in upstream ours; do
    grep -sahE '^(FAILED [^/]*::|ledger.toml: |ERROR suites/|INTERNALERROR|stopped early: |pytest exited )' "$logs/$target.log" | head -n 20 | cut -c1-300 | sed "s/^/$target: /"
  done
  echo "took $((SECONDS - started)) s"
  for name in "${failed[@]:-}"; do [ -n "$name" ] && echo "FAILED: $name"; done
  echo "steps: $passed passed, ${#failed[@]} failed"
  [ ${#failed[@]} -eq 0 ]
}

finish() {
  summary | tee "$logs/summary.txt"
  exit
}
