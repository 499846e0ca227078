// A scheduler on the npm package mesos-framework: mesos_framework.js OPTIONS_JSON. It tells its events as JSON lines on stdout and
// takes calls as JSON lines on stdin: {"call": "<method>", "arguments": [...]}, or {"rest": true} to start no more tasks. `logs/` of the
// working directory is written to. The package does not notice when a master dies; here it subscribes again.
"use strict";

const readline = require("readline");
const { Scheduler, Mesos } = require("mesos-framework");

const mesos = Mesos.getMesos();
const options = JSON.parse(process.argv[2]);
for (const task of Object.values(options.tasks)) {
    // in the package's own order: uris, environment, shell, value, arguments, user
    task.commandInfo = new mesos.CommandInfo(null, null, true, task.command, null, null);
}

const tell = (event, fields) => process.stdout.write(JSON.stringify(Object.assign({ event }, fields)) + "\n");
const scheduler = new Scheduler(options);
scheduler.on("ready", subscribe);
scheduler.on("subscribed", (told) => {
    const launched = scheduler.launchedTasks.map((task) => [task.taskId, task.runtimeInfo.agentId]);
    tell("subscribed", Object.assign({ launched }, told));
});
scheduler.on("update", (update) => tell("update", { status: update.status }));
scheduler.on("error", (error) => tell("error", { message: error.message || String(error) }));

function subscribe() {
    scheduler.mesosStreamId = undefined;
    scheduler.generateRequestTemplate();
    scheduler.subscribe();
}
setInterval(() => scheduler.httpRequest.destroyed && subscribe(), 500);

for (const name of ["offers", "failure", "rescind", "heartbeat"]) {
    scheduler.on(name, () => tell(name));
}
for (const name of ["accept", "decline", "teardown", "revive", "kill", "acknowledge", "reconcile", "message"]) {
    scheduler.on(`sent_${name}`, () => tell("sent", { call: name }));
}

readline.createInterface({ input: process.stdin }).on("line", (line) => {
    const command = JSON.parse(line);
    if (command.rest) {
        scheduler.options.restartStates = [];
        scheduler.pendingTasks = [];
        return;
    }
    scheduler[command.call](...(command.arguments || []));
}).on("close", () => process.exit(0));
