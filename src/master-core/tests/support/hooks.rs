//! The script command `hooks ANSWER...`: the answers to the calls for the oldest launch that waits.

use master_core::Event;
use master_core::hooks::{HookAnswer, Refusal};
use proto::mesos::{Label, Labels, value};

use super::harness::Harness;
use super::{Words, build, render};

pub fn labels(labels: Option<&Labels>) -> String {
    let keys = labels
        .iter()
        .flat_map(|labels| &labels.labels)
        .map(|label| format!(" #{}", label.key));
    keys.collect()
}

/// `-` (unchanged), `timeout`, `negative` (invalid resources), `#LABEL`, or resources.
fn answer(word: &str) -> HookAnswer {
    match (word, word.strip_prefix('#')) {
        ("-", _) => HookAnswer::Unchanged,
        ("timeout", _) => HookAnswer::TimedOut,
        ("negative", _) => {
            let mut resources = build::resources("cpus:1");
            resources[0].scalar = Some(value::Scalar { value: -1.0 });
            HookAnswer::Resources(resources)
        }
        (_, Some(key)) => HookAnswer::Labels(Labels {
            labels: vec![Label {
                key: key.into(),
                value: None,
            }],
        }),
        (_, None) => HookAnswer::Resources(build::resources(word)),
    }
}

impl Harness {
    /// Calls without an answer in the command change nothing. `reject` refuses a task, and `fail` and `late` are mandatory modules.
    pub fn run_hooks(&mut self, words: &Words) -> String {
        let mut hooks = self.decorating.pop_front().expect("a launch waits");
        let (mut answers, mut text) = (words.plain[1..].iter(), String::new());
        while let Some(call) = hooks.next_call() {
            let (task, resources) = (
                &call.task.task_id.value,
                master_core::Resources::from_proto(&call.task.resources),
            );
            text += &format!(
                "module {} {:?} of {task}: {resources}{}\n",
                call.module,
                call.decorator,
                labels(call.task.labels.as_ref())
            );
            let failed = Refusal::HookFailed("the hook failed".to_owned());
            match answers.next().map_or("-", String::as_str) {
                "reject" => hooks.refuse(call.index, Refusal::Rejected(format!("not {task}"))),
                "fail" => hooks.refuse(call.index, failed),
                "late" => hooks.refuse_from(call.index, call.module, failed),
                word => {
                    if let Err(error) = hooks.answer(answer(word)) {
                        text += &format!("{error}\n");
                    }
                }
            }
        }
        text + &render::effects(&self.handle(Event::Decorated(Box::new(hooks))))
    }
}
