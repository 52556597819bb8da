//! The one decoder of each type: passes [`Tokens`] to serde's visitors.
//!
//! The compiler generates these functions again for each type that is read, so they decide nothing.

use std::any::type_name;
use std::hash::Hash;
use std::mem::discriminant;

use rmp_serde::decode::Error;
use serde::de::{Deserialize, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};

use super::head::{EMPTY_LIST, EMPTY_MAP};
use super::tokens::{Level, Token, Tokens, Wanted};
use super::unwritten;

/// `OF_USER`: whether the values have types of the user, which may accept any token anywhere. The framework's own structs and
/// names accept only one, for which the compiler generates much less code.
pub(super) struct Reader<'de, const OF_USER: bool = true>(pub(super) Tokens<'de>);

impl<'de, const OF_USER: bool> Reader<'de, OF_USER> {
    /// Passes any token to the visitor. The other functions try a shortcut first.
    #[inline(never)] // Otherwise a user's crate would compile a copy for each of those functions.
    fn visit<V: Visitor<'de>>(&mut self, wanted: Wanted, visitor: V) -> Result<V::Value, Error> {
        let outer = self.0.level;
        let value = match self.0.next(wanted)? {
            Token::Nil => return visitor.visit_unit(),
            Token::Bool(value) => return visitor.visit_bool(value),
            Token::U8(value) => return visitor.visit_u8(value),
            Token::U16(value) => return visitor.visit_u16(value),
            Token::U32(value) => return visitor.visit_u32(value),
            Token::U64(value) => return visitor.visit_u64(value),
            Token::I8(value) => return visitor.visit_i8(value),
            Token::I16(value) => return visitor.visit_i16(value),
            Token::I32(value) => return visitor.visit_i32(value),
            Token::I64(value) => return visitor.visit_i64(value),
            Token::Float32(value) => return visitor.visit_f32(value),
            Token::Float64(value) => return visitor.visit_f64(value),
            Token::BorrowedText(text) => return visitor.visit_borrowed_str(text),
            Token::Text(text) => return visitor.visit_str(text),
            Token::OwnedText(text) => return visitor.visit_string(copy_text(text)),
            Token::BorrowedBytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            Token::Bytes(bytes) => visitor.visit_bytes(bytes),
            Token::OwnedBytes(bytes) => visitor.visit_byte_buf(copy_bytes(bytes)),
            Token::Some => visitor.visit_some(&mut *self),
            Token::Extension => visitor.visit_newtype_struct(&mut *self),
            Token::List => visitor.visit_seq(ItemReader(self)),
            Token::Map => visitor.visit_map(ItemReader(self)),
        };
        self.leave(outer, value)
    }

    fn leave<T>(&mut self, outer: Level, value: Result<T, Error>) -> Result<T, Error> {
        match self.0.leave(outer, value.is_ok()) {
            None => value,
            Some(error) => Err(error),
        }
    }

    fn visit_number<V: Visitor<'de>>(&mut self, wanted: Wanted, visitor: V) -> Result<V::Value, Error> {
        match self.0.short_number() {
            Some(Token::U8(number)) => visitor.visit_u8(number),
            Some(Token::U16(number)) => visitor.visit_u16(number),
            Some(Token::U32(number)) => visitor.visit_u32(number),
            Some(_) | None => self.visit(wanted, visitor),
        }
    }

    fn visit_text<V: Visitor<'de>>(&mut self, wanted: Wanted, visitor: V) -> Result<V::Value, Error> {
        match self.0.short_text() {
            Some(text) => visitor.visit_borrowed_str(text),
            None => self.visit(wanted, visitor),
        }
    }

    fn visit_bytes<V: Visitor<'de>>(&mut self, wanted: Wanted, visitor: V) -> Result<V::Value, Error> {
        match self.0.short_bytes() {
            Some(bytes) => visitor.visit_borrowed_bytes(bytes),
            None => self.visit(wanted, visitor),
        }
    }

    fn visit_elements<V: Visitor<'de>>(&mut self, wanted: Wanted, visitor: V) -> Result<V::Value, Error> {
        let outer = self.0.level;
        if !self.0.enter_short(EMPTY_LIST) {
            return self.visit(wanted, visitor);
        }
        let value = visitor.visit_seq(ItemReader(self));
        self.leave(outer, value)
    }

    /// `fields`: the names that the visitor reads, if it is that of a struct.
    fn visit_entries<V: Visitor<'de>>(
        &mut self,
        fields: Option<&'static [&'static str]>,
        visitor: V,
    ) -> Result<V::Value, Error> {
        let outer = self.0.level;
        if !self.0.enter_short(EMPTY_MAP) {
            if OF_USER {
                return self.visit(wanted_entries(fields), visitor);
            }
            self.0.enter_record()?;
        }
        if OF_USER
            && let Some(fields) = fields
            && fields.len() != self.0.level.left as usize
        {
            unwritten::note_doubt();
        }
        let value = visitor.visit_map(ItemReader(self));
        self.leave(outer, value)
    }
}

fn wanted_entries(fields: Option<&'static [&'static str]>) -> Wanted {
    let Some(fields) = fields else { return Wanted::Any };
    unwritten::note_struct(fields);
    Wanted::Fields
}

// These two keep the code of an allocation out of each type's decoder.
fn copy_text(text: &str) -> String {
    text.to_owned()
}

fn copy_bytes(bytes: &[u8]) -> Vec<u8> {
    bytes.to_owned()
}

macro_rules! ask_for {
    ($visit:ident($wanted:ident): $($method:ident($($unused:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $(_: $unused,)* visitor: V) -> Result<V::Value, Error> {
            self.$visit(Wanted::$wanted, visitor)
        }
    )*};
}

impl<'de, const OF_USER: bool> Deserializer<'de> for &mut Reader<'de, OF_USER> {
    type Error = Error;

    ask_for!(visit(Owned): deserialize_unit() deserialize_char());
    ask_for!(visit_text(Owned): deserialize_string());
    ask_for!(visit_bytes(Any): deserialize_bytes());
    ask_for!(visit_bytes(Owned): deserialize_byte_buf());
    ask_for!(visit(Number): deserialize_bool());
    ask_for!(visit(Float32): deserialize_f32());
    ask_for!(visit(Float64): deserialize_f64());
    ask_for!(visit_number(Number): deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64());
    ask_for!(visit_number(Number): deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64());
    ask_for!(visit_elements(List): deserialize_seq() deserialize_tuple(usize) deserialize_tuple_struct(&str, usize));
    ask_for!(visit(UnitStruct): deserialize_unit_struct(&str));

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.visit_entries(None, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.visit_entries(Some(fields), visitor)
    }

    fn is_human_readable(&self) -> bool {
        self.0.is_human_readable()
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let wanted = Wanted::by_visitor(type_name::<V>());
        self.0.note_buffered(wanted);
        unwritten::note_doubt();
        self.visit(wanted, visitor)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.visit_text(Wanted::by_visitor(type_name::<V>()), visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // A derived name is a small number, unless `flatten` keeps unknown names.
        let wanted = const { if size_of::<V::Value>() < size_of::<&str>() { Wanted::Owned } else { Wanted::Any } };
        if !OF_USER {
            return visitor.visit_str(self.0.name()?);
        }
        self.0.begin_name();
        if let Some(text) = self.0.short_text() {
            return visitor.visit_borrowed_str(text);
        }
        let field = self.visit(wanted, visitor)?;
        self.0.end_name();
        unwritten::note_field(&|hasher| discriminant(&field).hash(hasher));
        Ok(field)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.0.note_skipped();
        unwritten::note_doubt();
        self.visit(Wanted::Owned, visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let outer = self.0.level;
        let is_some = match self.0.plain_option() {
            Some(is_some) => is_some,
            None => self.0.enter_option(&visitor)?,
        };
        let value = if is_some { visitor.visit_some(&mut *self) } else { visitor.visit_none() };
        self.0.level = outer;
        value
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &str, visitor: V) -> Result<V::Value, Error> {
        let outer = self.0.level;
        if !self.0.is_plain_newtype(name) {
            self.0.enter_newtype(name, &visitor)?;
        }
        let value = visitor.visit_newtype_struct(&mut *self);
        self.0.level = outer;
        value
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        let outer = self.0.level;
        let has_content = match self.0.plain_variant() {
            Some(has_content) => has_content,
            None => self.0.enter_variant(&visitor)?,
        };
        let value = visitor.visit_enum(VariantReader { reader: self, has_content });
        self.0.level = outer;
        value
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0.wide_number()? {
            Some(number) => visitor.visit_i128(number),
            None => self.visit(Wanted::Any, visitor),
        }
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0.wide_number()? {
            Some(number) => visitor.visit_u128(number.cast_unsigned()),
            None => self.visit(Wanted::Any, visitor),
        }
    }
}

/// The elements of a list, or the entries of a map.
struct ItemReader<'r, 'de, const OF_USER: bool>(&'r mut Reader<'de, OF_USER>);

impl<'de, const OF_USER: bool> SeqAccess<'de> for ItemReader<'_, 'de, OF_USER> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        let Reader(Tokens { level: Level { left: left @ 1.., .. }, .. }) = self.0 else { return Ok(None) };
        *left -= 1;
        match seed.deserialize(&mut *self.0) {
            Ok(element) => Ok(Some(element)),
            Err(error) => Err(error),
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.0.0.level.left as usize)
    }
}

impl<'de, const OF_USER: bool> MapAccess<'de> for ItemReader<'_, 'de, OF_USER> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        seed.deserialize(&mut *self.0)
    }

    fn size_hint(&self) -> Option<usize> {
        SeqAccess::size_hint(self)
    }
}

/// A variant of an enum. Its name comes next.
struct VariantReader<'r, 'de, const OF_USER: bool> {
    reader: &'r mut Reader<'de, OF_USER>,
    has_content: bool,
}

impl<'r, 'de, const OF_USER: bool> VariantReader<'r, 'de, OF_USER> {
    fn content(self, kind: &str) -> Result<&'r mut Reader<'de, OF_USER>, Error> {
        if self.has_content { Ok(self.reader) } else { Err(self.reader.0.missing_content(kind)) }
    }
}

impl<'de, const OF_USER: bool> EnumAccess<'de> for VariantReader<'_, 'de, OF_USER> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self), Error> {
        Ok((seed.deserialize(&mut *self.reader)?, self))
    }
}

impl<'de, const OF_USER: bool> VariantAccess<'de> for VariantReader<'_, 'de, OF_USER> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        if !self.has_content || self.reader.0.plain_nil()? { Ok(()) } else { Deserialize::deserialize(self.reader) }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.content("newtype variant")?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.content("tuple variant")?.visit_elements(Wanted::Fields, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Error> {
        self.content("struct variant")?.visit_entries(Some(fields), visitor)
    }
}
