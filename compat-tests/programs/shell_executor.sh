# A v1 executor that needs only busybox, so that it runs in any test image. It runs the script $1 as the task $CASE.
ids="\"framework_id\":{\"value\":\"$MESOS_FRAMEWORK_ID\"},\"executor_id\":{\"value\":\"$MESOS_EXECUTOR_ID\"}"

call() {
  wget -Y off -q -O - --header 'Content-Type: application/json' --header 'Accept: application/json' \
    --post-data "{$ids,$1}" "http://$MESOS_AGENT_ENDPOINT/api/v1/executor" 2>/dev/null
}

update() { # state, a letter for the uuid
  status="\"task_id\":{\"value\":\"$CASE\"},\"state\":\"$1\",\"source\":\"SOURCE_EXECUTOR\",\"uuid\":\"$2AAAAAAAQACAAAAAAAAAAA==\""
  until call "\"type\":\"UPDATE\",\"update\":{\"status\":{$status}}"; do sleep 0.5; done
}

supervise() {
  update TASK_RUNNING A
  sh -c "$1" &
  trap 'kill $!; wait $!; update TASK_KILLED B; exit' TERM
  if wait $!; then update TASK_FINISHED B; else update TASK_FAILED B; fi
}

while :; do call '"type":"SUBSCRIBE","subscribe":{}'; sleep 0.5; done | while read -r -d '}' part; do
  case $part in
    *'"LAUNCH"'*) supervise "$1" & ;;
    *'"KILL"'*) kill $! ;;
  esac
done
