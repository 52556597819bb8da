//! Tests of the forms, the paths and the failures of an export.
