//! `org.apache.mesos.MesosSchedulerDriver`: the v0 scheduler driver.
//!
//! Upstream: `org_apache_mesos_MesosSchedulerDriver.cpp`.

use jni::objects::{JByteArray, JObject};
use jni::strings::JNIStr;
use jni::sys::jboolean;
use jni::{Env, EnvUnowned, jni_sig, jni_str};
use proto::mesos::scheduler::OfferConstraints;
use proto::mesos::{ExecutorId, FrameworkId, FrameworkInfo, MasterInfo, Offer, OfferId, SlaveId, TaskStatus};
use scheduler::v0::core::Options;
use scheduler::v0::{Driver, Scheduler};

use crate::callback::{Argument, Callbacks};
use crate::driver;
use crate::handles::Handles;
use crate::message::{all_from_java, bytes_from_java, from_java, string_from_java, strings_from_java};
use crate::native::Failure;
use crate::roles::for_roles;

static DRIVERS: Handles<Driver> = Handles::new();

/// Passes everything on to `org.apache.mesos.Scheduler`. An exception there aborts the driver.
struct JavaScheduler(Callbacks);

impl JavaScheduler {
    fn call(&self, driver: &Driver, method: &str, arguments: &[Argument<'_>]) {
        if !self.0.call(method, arguments) {
            driver.abort();
        }
    }
}

impl Scheduler for JavaScheduler {
    fn registered(&mut self, driver: &Driver, id: FrameworkId, master: MasterInfo) {
        self.call(driver, "registered", &[Argument::of(&id), Argument::of(&master)]);
    }

    fn reregistered(&mut self, driver: &Driver, master: MasterInfo) {
        self.call(driver, "reregistered", &[Argument::of(&master)]);
    }

    fn disconnected(&mut self, driver: &Driver) {
        self.call(driver, "disconnected", &[]);
    }

    fn resource_offers(&mut self, driver: &Driver, offers: Vec<Offer>) {
        self.call(driver, "resourceOffers", &[Argument::of_all(&offers)]);
    }

    fn offer_rescinded(&mut self, driver: &Driver, offer: OfferId) {
        self.call(driver, "offerRescinded", &[Argument::of(&offer)]);
    }

    fn status_update(&mut self, driver: &Driver, status: TaskStatus) {
        self.call(driver, "statusUpdate", &[Argument::of(&status)]);
    }

    fn framework_message(&mut self, driver: &Driver, executor: ExecutorId, agent: SlaveId, data: &[u8]) {
        self.call(driver, "frameworkMessage", &[Argument::of(&executor), Argument::of(&agent), Argument::Bytes(data)]);
    }

    fn agent_lost(&mut self, driver: &Driver, agent: SlaveId) {
        self.call(driver, "slaveLost", &[Argument::of(&agent)]);
    }

    fn executor_lost(&mut self, driver: &Driver, executor: ExecutorId, agent: SlaveId, status: i32) {
        self.call(driver, "executorLost", &[Argument::of(&executor), Argument::of(&agent), Argument::Int(status)]);
    }

    fn error(&mut self, driver: &Driver, message: &str) {
        self.call(driver, "error", &[Argument::Text(message)]);
    }
}

/// An object in a field that older jars lack.
fn optional_field<'a>(
    env: &mut Env<'a>,
    this: &JObject<'_>,
    name: &JNIStr,
    signature: jni::signature::FieldSignature<'_>,
) -> Result<Option<JObject<'a>>, Failure> {
    match env.get_field(this, name, signature) {
        Ok(value) => Ok(Some(value.l()?).filter(|object| !object.is_null())),
        Err(jni::errors::Error::FieldNotFound { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn new_driver(env: &mut Env<'_>, this: &JObject<'_>) -> Result<Driver, Failure> {
    let framework = jni_sig!("Lorg/apache/mesos/Protos$FrameworkInfo;");
    let framework = env.get_field(this, jni_str!("framework"), framework)?.l()?;
    let framework: FrameworkInfo = from_java(env, &framework)?;
    let master = env.get_field(this, jni_str!("master"), jni_sig!("Ljava/lang/String;"))?.l()?;
    let master = string_from_java(env, &master)?;
    let implicit_acknowledgements = match env.get_field(this, jni_str!("implicitAcknowledgements"), jni_sig!("Z")) {
        Ok(value) => value.z()?,
        Err(jni::errors::Error::FieldNotFound { .. }) => true,
        Err(error) => return Err(error.into()),
    };
    let credential = jni_sig!("Lorg/apache/mesos/Protos$Credential;");
    let credential = optional_field(env, this, jni_str!("credential"), credential)?;
    let credential = credential.map(|credential| from_java(env, &credential)).transpose()?;
    let roles = optional_field(env, this, jni_str!("suppressedRoles"), jni_sig!("Ljava/util/Collection;"))?;
    let suppressed_roles = roles.map(|roles| strings_from_java(env, &roles)).transpose()?.unwrap_or_default();
    let scheduler = JavaScheduler(Callbacks {
        driver: env.new_weak_ref(this)?,
        driver_type: "org.apache.mesos.SchedulerDriver",
        field: "scheduler",
        field_type: "org.apache.mesos.Scheduler",
    });
    let options = Options { suppressed_roles, implicit_acknowledgements, credential, ..Options::default() };
    Ok(Driver::new(Box::new(scheduler), framework, &master, options))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_initialize<'a>(env: EnvUnowned<'a>, this: JObject<'a>) {
    driver::initialize(env, &this, &DRIVERS, |env| new_driver(env, &this));
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_finalize<'a>(env: EnvUnowned<'a>, this: JObject<'a>) {
    driver::finalize(env, &this, &DRIVERS);
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_start<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |_, driver| Ok(driver.start()))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_stop<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    failover: jboolean,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |_, driver| Ok(driver.stop(failover)))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_abort<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |_, driver| Ok(driver.abort()))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_join<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |_, driver| Ok(driver.join()))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_requestResources<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    requests: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| Ok(driver.request_resources(all_from_java(env, &requests)?)))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_launchTasks__Lorg_apache_mesos_Protos_00024OfferID_2Ljava_util_Collection_2Lorg_apache_mesos_Protos_00024Filters_2<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    offer: JObject<'a>,
    tasks: JObject<'a>,
    filters: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| {
        let offers = vec![from_java(env, &offer)?];
        Ok(driver.launch_tasks(offers, all_from_java(env, &tasks)?, from_java(env, &filters)?))
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_launchTasks__Ljava_util_Collection_2Ljava_util_Collection_2Lorg_apache_mesos_Protos_00024Filters_2<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    offers: JObject<'a>,
    tasks: JObject<'a>,
    filters: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| {
        Ok(driver.launch_tasks(all_from_java(env, &offers)?, all_from_java(env, &tasks)?, from_java(env, &filters)?))
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_killTask<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    task: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| Ok(driver.kill_task(from_java(env, &task)?)))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_acceptOffers<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    offers: JObject<'a>,
    operations: JObject<'a>,
    filters: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| {
        Ok(driver.accept_offers(all_from_java(env, &offers)?, all_from_java(env, &operations)?, from_java(env, &filters)?))
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_declineOffer<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    offer: JObject<'a>,
    filters: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| Ok(driver.decline_offer(from_java(env, &offer)?, from_java(env, &filters)?)))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_reviveOffers__<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |_, driver| Ok(driver.revive_offers(Vec::new())))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_reviveOffers__Ljava_util_Collection_2<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    roles: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| Ok(for_roles(driver, strings_from_java(env, &roles)?, Driver::revive_offers)))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_suppressOffers__<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |_, driver| Ok(driver.suppress_offers(Vec::new())))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_suppressOffers__Ljava_util_Collection_2<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    roles: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| Ok(for_roles(driver, strings_from_java(env, &roles)?, Driver::suppress_offers)))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_acknowledgeStatusUpdate<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    status: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| Ok(driver.acknowledge_status_update(from_java(env, &status)?)))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_sendFrameworkMessage<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    executor: JObject<'a>,
    agent: JObject<'a>,
    data: JByteArray<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| {
        let data = bytes_from_java(env, &data)?;
        Ok(driver.send_framework_message(from_java(env, &executor)?, from_java(env, &agent)?, data))
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_reconcileTasks<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    statuses: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| Ok(driver.reconcile_tasks(all_from_java(env, &statuses)?)))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_updateFramework<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    framework: JObject<'a>,
    suppressed_roles: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| {
        let roles = strings_from_java(env, &suppressed_roles)?;
        Ok(driver.update_framework(from_java(env, &framework)?, roles, OfferConstraints::default()))
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosSchedulerDriver_updateFrameworkWithConstraints<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    framework: JObject<'a>,
    suppressed_roles: JObject<'a>,
    constraints: JObject<'a>,
) -> JObject<'a> {
    driver::call(env, &this, &DRIVERS, |env, driver| {
        let roles = strings_from_java(env, &suppressed_roles)?;
        Ok(driver.update_framework(from_java(env, &framework)?, roles, from_java(env, &constraints)?))
    })
}
