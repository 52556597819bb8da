//! SQLite's mathematical functions. The bundled build lacks them, and the C library would round differently on other platforms.

use std::f64::consts::PI;

use rusqlite::functions::FunctionFlags;
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, Result};

/// The flags of a function that an index or a generated column may use.
pub(crate) const PURE: FunctionFlags =
    FunctionFlags::SQLITE_UTF8.union(FunctionFlags::SQLITE_DETERMINISTIC).union(FunctionFlags::SQLITE_INNOCUOUS);

type Unary = fn(f64) -> f64;
type Binary = fn(f64, f64) -> f64;

/// These return an integer as it is.
const ROUNDING: [(&str, Unary); 4] =
    [("ceil", libm::ceil), ("ceiling", libm::ceil), ("floor", libm::floor), ("trunc", libm::trunc)];

const UNARY: [(&str, Unary); 20] = [
    ("acos", libm::acos),
    ("acosh", libm::acosh),
    ("asin", libm::asin),
    ("asinh", libm::asinh),
    ("atan", libm::atan),
    ("atanh", libm::atanh),
    ("cos", libm::cos),
    ("cosh", libm::cosh),
    ("degrees", |x| x * (180.0 / PI)),
    ("exp", libm::exp),
    ("ln", |x| libm::log(positive(x))),
    ("log", |x| libm::log10(positive(x))),
    ("log10", |x| libm::log10(positive(x))),
    ("log2", |x| libm::log2(positive(x))),
    ("radians", |x| x * (PI / 180.0)),
    ("sin", libm::sin),
    ("sinh", libm::sinh),
    ("sqrt", libm::sqrt),
    ("tan", libm::tan),
    ("tanh", libm::tanh),
];

const BINARY: [(&str, Binary); 5] = [
    ("atan2", libm::atan2),
    ("log", |base, x| libm::log(positive(x)) / positive(libm::log(base))),
    ("mod", libm::fmod),
    ("pow", libm::pow),
    ("power", libm::pow),
];

/// SQLite turns NaN into `NULL`.
fn positive(x: f64) -> f64 {
    if x > 0.0 { x } else { f64::NAN }
}

pub(crate) fn install(db: &mut Connection) -> Result<()> {
    for (name, round) in ROUNDING {
        db.create_scalar_function(name, 1, PURE, move |ctx| {
            Ok(match number(ctx.get_raw(0)) {
                Value::Real(x) => Value::Real(round(x)),
                other => other,
            })
        })?;
    }
    for (name, function) in UNARY {
        db.create_scalar_function(name, 1, PURE, move |ctx| Ok(real(ctx.get_raw(0)).map(function)))?;
    }
    for (name, function) in BINARY {
        db.create_scalar_function(name, 2, PURE, move |ctx| {
            Ok(real(ctx.get_raw(0)).zip(real(ctx.get_raw(1))).map(|(x, y)| function(x, y)))
        })?;
    }
    db.create_scalar_function("pi", 0, PURE, |_| Ok(PI))
}

/// Returns `NULL` unless the value is a number, or a text that is one.
fn number(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Integer(number) => Value::Integer(number),
        ValueRef::Real(number) => Value::Real(number),
        ValueRef::Text(text) if text.iter().any(u8::is_ascii_digit) => {
            let text = str::from_utf8(text.trim_ascii()).unwrap_or_default();
            text.parse().map(Value::Integer).or_else(|_| text.parse().map(Value::Real)).unwrap_or(Value::Null)
        }
        ValueRef::Null | ValueRef::Text(_) | ValueRef::Blob(_) => Value::Null,
    }
}

fn real(value: ValueRef<'_>) -> Option<f64> {
    match number(value) {
        Value::Integer(number) => Some(number as f64),
        Value::Real(number) => Some(number),
        _ => None,
    }
}
