//! Replaces the functions that would read this machine's clock or random numbers by ones that read the log entry.
//!
//! A replacement calls SQLite's own function in a second, empty connection, with the date in place of `'now'`.

use std::cell::RefCell;
use std::sync::{Arc, Mutex, PoisonError};

use rand::rngs::ChaCha20Rng;
use rand::{Rng, SeedableRng};
use rusqlite::functions::{Context, FunctionFlags};
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, Result, ffi, params_from_iter};

use crate::connection::{SharedHooks, VALUE_BYTES_MAX};
use crate::errors::{error, refusal};
use crate::math::PURE;

/// The functions of dates, each with its number of arguments and the position of its first date.
pub(crate) const DATE_FUNCTIONS: [(&str, i32, usize); 7] = [
    ("date", -1, 0),
    ("time", -1, 0),
    ("datetime", -1, 0),
    ("julianday", -1, 0),
    ("unixepoch", -1, 0),
    ("strftime", -1, 1),
    ("timediff", 2, 0),
];
const KEYWORDS: [(&str, &str); 3] =
    [("current_date", "date"), ("current_time", "time"), ("current_timestamp", "datetime")];
const VOLATILE: FunctionFlags = FunctionFlags::SQLITE_UTF8.union(FunctionFlags::SQLITE_INNOCUOUS);
/// A blob counts as one step for so many bytes, so that a loop cannot fill the disks with few steps.
pub(crate) const BYTES_PER_STEP: u64 = 8;

/// What the log entry gives a transaction in place of a clock and random numbers.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Moment {
    pub(crate) unix_ms: u64,
    pub(crate) seed: [u8; 32],
    /// Each entry draws from a stream of its own.
    pub(crate) index: u64,
}

/// What the functions read during one run of a transaction.
#[derive(Default)]
pub(crate) struct Inputs {
    moment: Moment,
    rng: Option<ChaCha20Rng>,
    /// Whether a function has read the clock that an index or a constraint may contain.
    pub(crate) has_read_clock: bool,
    pub(crate) is_clock_off: bool,
    /// The rows that the earlier statements of the transaction have changed.
    pub(crate) total_changes: u64,
}

impl Inputs {
    pub(crate) fn at(moment: Moment) -> Self {
        Self { moment, ..Self::default() }
    }

    fn rng(&mut self) -> &mut ChaCha20Rng {
        self.rng.get_or_insert_with(|| {
            let mut rng = ChaCha20Rng::from_seed(self.moment.seed);
            rng.set_stream(self.moment.index);
            rng
        })
    }
}

/// SQLite's own functions.
#[derive(Clone, Default)]
struct Builtins(Arc<Mutex<Option<Connection>>>);

impl Builtins {
    fn select(&self, expression: &str, args: &[ValueRef<'_>]) -> Result<Value> {
        let mut place = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let db = match &mut *place {
            Some(db) => db,
            empty => empty.insert(Connection::open_in_memory()?),
        };
        db.prepare_cached(&format!("SELECT {expression}"))?.query_row(params_from_iter(args), |row| {
            // The format of `strftime` need not be UTF-8.
            Ok(match row.get_ref(0)? {
                ValueRef::Text(text) => Value::Text(String::from_utf8_lossy(text).into_owned()),
                ValueRef::Integer(number) => Value::Integer(number),
                ValueRef::Real(number) => Value::Real(number),
                ValueRef::Null | ValueRef::Blob(_) => Value::Null,
            })
        })
    }

    fn call(&self, name: &str, args: &[ValueRef<'_>]) -> Result<Value> {
        self.select(&format!("{name}({})", vec!["?"; args.len()].join(",")), args)
    }

    /// Returns the date as a text that SQLite reads as it does `'now'`.
    fn format(&self, unix_ms: u64) -> Result<String> {
        let expression = "strftime('%F %T', ?1 / 1000, 'unixepoch') || format('.%03dZ', ?1 % 1000)";
        Ok(if let Value::Text(text) = self.select(expression, &[ValueRef::Integer(unix_ms.cast_signed())])? {
            text
        } else {
            String::new()
        })
    }

    /// Returns the size that the argument of `randomblob` or `zeroblob` asks for, and takes it from the budget.
    fn blob_size(&self, hooks: &SharedHooks, ctx: &Context<'_>, min: i64) -> Result<usize> {
        let size = match ctx.get_raw(0) {
            ValueRef::Integer(size) => size,
            other => {
                if let Value::Integer(size) = self.select("CAST(? AS INTEGER)", &[other])? {
                    size
                } else {
                    0
                }
            }
        };
        let size = size.max(min).cast_unsigned();
        if size > VALUE_BYTES_MAX as u64 {
            return Err(error(ffi::SQLITE_TOOBIG, "string or blob too big"));
        }
        if hooks.lock().spend(size / BYTES_PER_STEP) {
            Err(error(ffi::SQLITE_INTERRUPT, "interrupted"))
        } else {
            Ok(size as usize)
        }
    }
}

pub(crate) fn install(db: &mut Connection, hooks: &SharedHooks) -> Result<()> {
    let builtins = Builtins::default();
    let shared = || (builtins.clone(), hooks.clone());
    for (name, count, first_date) in DATE_FUNCTIONS {
        let (builtins, hooks) = shared();
        db.create_scalar_function(name, count, PURE, move |ctx| {
            call_with_date(&builtins, &hooks, (name, first_date), ctx)
        })?;
    }
    for (keyword, name) in KEYWORDS {
        let (builtins, hooks) = shared();
        let last = RefCell::new((u64::MAX, Value::Null));
        db.create_scalar_function(keyword, 0, VOLATILE, move |_| {
            let seconds = hooks.lock().inputs.moment.unix_ms / 1000;
            if last.borrow().0 != seconds {
                let text =
                    builtins.call(name, &[ValueRef::Integer(seconds.cast_signed()), ValueRef::Text(b"unixepoch")])?;
                last.replace((seconds, text));
            }
            Ok(last.borrow().1.clone())
        })?;
    }
    let of_random = hooks.clone();
    let of_changes = hooks.clone();
    // Like SQLite's own, it never returns the one number that `abs` cannot take.
    db.create_scalar_function("random", 0, VOLATILE, move |_| {
        Ok(of_random.lock().inputs.rng().next_u64().cast_signed().max(-i64::MAX))
    })?;
    db.create_scalar_function("total_changes", 0, VOLATILE, move |_| {
        Ok(of_changes.lock().inputs.total_changes.cast_signed())
    })?;
    let (builtins, hooks) = shared();
    db.create_scalar_function("randomblob", 1, VOLATILE, move |ctx| {
        let mut blob = vec![0; builtins.blob_size(&hooks, ctx, 1)?];
        hooks.lock().inputs.rng().fill_bytes(&mut blob);
        Ok(blob)
    })?;
    let (builtins, hooks) = shared();
    db.create_scalar_function("zeroblob", 1, PURE, move |ctx| Ok(vec![0_u8; builtins.blob_size(&hooks, ctx, 0)?]))
}

/// Calls a function of dates. Its arguments are a format if it needs one, one or two dates, and modifiers.
fn call_with_date(
    builtins: &Builtins,
    hooks: &SharedHooks,
    (name, first_date): (&str, usize),
    ctx: &Context<'_>,
) -> Result<Value> {
    let mut args = Vec::from_iter((0..ctx.len()).map(|at| ctx.get_raw(at)));
    if args.len() == first_date {
        args.push(ValueRef::Text(b"now"));
    }
    let dates = first_date.min(args.len())..(first_date + if name == "timediff" { 2 } else { 1 }).min(args.len());
    let is_now = |arg: &ValueRef<'_>| is_word(arg, &["now", "subsec", "subsecond"]);
    let is_utc = |arg: &ValueRef<'_>| is_now(arg) || as_text(arg).trim_ascii_end().ends_with(b"Z");
    // The modifier 'utc' does nothing to a date that is known to be in UTC.
    let zones: &[&str] = if args[dates.clone()].iter().all(is_utc) { &["localtime"] } else { &["localtime", "utc"] };
    if args[dates.end..].iter().any(|modifier| is_word(modifier, zones)) {
        return Err(refusal(
            "'localtime' and 'utc' depend on each member's time zone. Store UTC and convert it in a query, or give an offset such as '+02:00'",
        ));
    }
    if !args[dates.clone()].iter().any(is_now) {
        return builtins.call(name, &args);
    }
    let now = builtins.format(read_clock(hooks, name)?)?;
    if dates.len() == 1 && !is_word(&args[first_date], &["now"]) {
        args.push(ValueRef::Text(b"subsec"));
    }
    args[dates].iter_mut().filter(|arg| is_now(arg)).for_each(|arg| *arg = ValueRef::Text(now.as_bytes()));
    builtins.call(name, &args)
}

fn read_clock(hooks: &SharedHooks, name: &str) -> Result<u64> {
    let inputs = &mut hooks.lock().inputs;
    inputs.has_read_clock = true;
    if inputs.is_clock_off {
        let message =
            format!("non-deterministic use of {name}() in an index, a CHECK constraint or a generated column");
        return Err(refusal(message));
    }
    Ok(inputs.moment.unix_ms)
}

/// Returns what SQLite reads as the text of an argument: it takes a blob too, and stops at the first zero.
fn as_text<'a>(arg: &ValueRef<'a>) -> &'a [u8] {
    let (ValueRef::Text(bytes) | ValueRef::Blob(bytes)) = *arg else { return &[] };
    bytes.split(|byte| *byte == 0).next().unwrap_or_default()
}

fn is_word(arg: &ValueRef<'_>, words: &[&str]) -> bool {
    words.iter().any(|word| as_text(arg).eq_ignore_ascii_case(word.as_bytes()))
}
