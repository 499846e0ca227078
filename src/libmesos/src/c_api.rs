//! The C interface of the scheduler and executor drivers. `include/mesos/driver.h` is its contract.
//!
//! This file converts pointers and catches panics. [`handle`] has the life cycle, [`events`] hands callbacks to
//! the caller's thread, and [`scheduler`] and [`executor`] map method names to the drivers.

mod arguments;
mod events;
mod executor;
mod handle;
mod scheduler;

use std::ffi::{CStr, c_char, c_int};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr::null_mut;

use arguments::{Arguments, Error};
use events::Delivery;
use handle::Handle;

/// `MESOS_ERROR_SIZE`.
const ERROR_SIZE: usize = 512;

/// `mesos_value`.
#[repr(C)]
pub struct Value {
    position: usize,
    data: *const u8,
    size: usize,
}

/// `mesos_event`, followed by the storage that its pointers refer to.
#[repr(C)]
pub struct RawEvent {
    name: *const c_char,
    values: *const Value,
    count: usize,
    storage: (Vec<Value>, Delivery),
}

/// Runs `body`, and describes its error or panic in `buffer`, which is null or has `ERROR_SIZE` bytes.
unsafe fn guarded<T>(buffer: *mut c_char, body: impl FnOnce() -> Result<T, Error>) -> Option<T> {
    let result = catch_unwind(AssertUnwindSafe(body)).unwrap_or(Err(Error::Panic));
    if let Err(error) = &result
        && !buffer.is_null()
    {
        let text = error.to_string();
        let size = text.len().min(ERROR_SIZE - 1);
        // SAFETY: the text and its terminator fit in the buffer.
        unsafe {
            buffer.copy_from_nonoverlapping(text.as_ptr().cast(), size);
            buffer.add(size).write(0);
        }
    }
    result.ok()
}

/// `data` is null or points to `count` elements.
unsafe fn slice<'a, T>(data: *const T, count: usize) -> Result<&'a [T], Error> {
    match count {
        0 => Ok(&[]),
        _ if data.is_null() => Err(Error::Null("an array with elements")),
        _ if count > i32::MAX as usize => Err(Error::TooLarge(count)),
        // SAFETY: the caller's guarantee.
        _ => Ok(unsafe { std::slice::from_raw_parts(data, count) }),
    }
}

/// `values`, and the data of each value, meet the condition of [`slice`].
unsafe fn read(values: *const Value, count: usize) -> Result<Arguments, Error> {
    let mut arguments = Arguments::default();
    // SAFETY: the caller's guarantee.
    unsafe {
        for value in slice(values, count)? {
            arguments.push(value.position, slice(value.data, value.size)?);
        }
    }
    Ok(arguments)
}

fn into_pointer<T>(value: Option<T>) -> *mut T {
    value.map_or(null_mut(), |value| Box::into_raw(Box::new(value)))
}

/// `pointer` came from [`into_pointer`] and is not used again.
unsafe fn free<T>(pointer: *mut T) {
    if !pointer.is_null() {
        // SAFETY: the caller's guarantee. The panic hook reports a panic.
        let _ = catch_unwind(AssertUnwindSafe(|| drop(unsafe { Box::from_raw(pointer) })));
    }
}

// SAFETY, for the functions below: driver.h requires of C callers what the functions above require.

#[unsafe(no_mangle)]
unsafe extern "C" fn mesos_scheduler_driver_new(
    values: *const Value,
    count: usize,
    error: *mut c_char,
) -> *mut Handle {
    into_pointer(unsafe { guarded(error, || Handle::new(scheduler::new, read(values, count)?)) })
}

#[unsafe(no_mangle)]
unsafe extern "C" fn mesos_executor_driver_new(
    values: *const Value,
    count: usize,
    error: *mut c_char,
) -> *mut Handle {
    into_pointer(unsafe { guarded(error, || Handle::new(executor::new, read(values, count)?)) })
}

#[unsafe(no_mangle)]
unsafe extern "C" fn mesos_driver_call(
    driver: Option<&Handle>,
    method: *const c_char,
    values: *const Value,
    count: usize,
    error: *mut c_char,
) -> c_int {
    let call = || {
        let driver = driver.ok_or(Error::Null("the driver"))?;
        if method.is_null() {
            return Err(Error::Null("the method"));
        }
        let (method, arguments) = unsafe { (CStr::from_ptr(method), read(values, count)?) };
        driver.call(&method.to_string_lossy(), &arguments)
    };
    unsafe { guarded(error, call) }.map_or(-1, |status| status as c_int)
}

#[unsafe(no_mangle)]
extern "C" fn mesos_driver_next_event(driver: Option<&Handle>) -> *mut RawEvent {
    let next = || {
        let delivery = driver?.next_event()?;
        let values = delivery.event.values.iter();
        let values: Vec<Value> = values
            .map(|(position, data)| Value {
                position: *position,
                data: data.as_ptr(),
                size: data.len(),
            })
            .collect();
        Some(RawEvent {
            name: delivery.event.name.as_ptr(),
            values: values.as_ptr(),
            count: values.len(),
            storage: (values, delivery),
        })
    };
    into_pointer(catch_unwind(AssertUnwindSafe(next)).unwrap_or(None))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn mesos_event_free(event: *mut RawEvent) {
    unsafe { free(event) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn mesos_driver_destroy(driver: *mut Handle) {
    unsafe { free(driver) }
}
