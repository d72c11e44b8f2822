//! Public Rust API as lines of text: one for each item, field, variant, method and trait implementation.
//!
//! A line has the path by which a user names the item, so moving an item behind a re-export changes nothing. Neither do
//! the names of parameters, the values of constants, or the way in which a type is imported: signatures have types
//! without their modules. Auto traits (`Send`, `Sync`) are not covered.
//!
//! Every listed line has to stay, but only `klamm::embedded` gains lines. The types of the internal crates may gain
//! members, which are not promised. Any other new export of the root package is an error.

mod macros;
mod modules;
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::{
    Attribute, Fields, FnArg, Generics, ImplItem, Item, ItemImpl, ItemTrait, Signature, TraitItem, Type,
};

use crate::{promise, read, root};
use modules::{Crate, ModuleId, ROOT, Target, header, is_for_tests, is_public, segments};

/// Start of the path of a type that users cannot name, but get from a public signature.
const UNNAMED: &str = "_";

/// The one function that `main.rs` calls. It has to be public, and is not promised.
const ENTRY_POINT: &str = "klamm::cli::main ";

/// Listed line that a blanket implementation provides. A test in `src/released/lab.rs` lets the compiler check it.
const FROM_BLANKET_IMPL: &str = "klamm::faults::Events impl Events for Weak<VirtualCluster>";

struct RustApi {
    /// Lines of everything that users can reach.
    lines: BTreeSet<String>,
    /// Lines of exported types under [`UNNAMED`], so that exporting a type is an addition.
    aliases: BTreeSet<String>,
    /// Lines that belong to an internal crate: the members of its types, and its types that users cannot name.
    internal: BTreeSet<String>,
}

fn is_embedded(line: &str) -> bool {
    line.starts_with("klamm::embedded::")
}

impl RustApi {
    /// Lines that the root package adds to the listed ones outside of `embedded`.
    fn forbidden_exports<'a>(&'a self, listed: &'a BTreeSet<String>) -> Vec<&'a String> {
        self.lines
            .difference(listed)
            .filter(|line| {
                !is_embedded(line) && !line.starts_with(ENTRY_POINT) && !self.internal.contains(*line)
            })
            .collect()
    }
}

#[test]
fn docs_the_rust_api_matches_its_list() {
    let mut api = rust_api(&root().join("src"));
    api.aliases.insert(FROM_BLANKET_IMPL.to_owned());
    let embedded = api.lines.iter().filter(|line| is_embedded(line)).cloned().collect();
    promise::check("promise-rust.txt", &embedded, &(&api.lines | &api.aliases));
    let listed = read("checks/docs/promise-rust.txt").lines().map(str::to_owned).collect();
    let forbidden = api.forbidden_exports(&listed);
    assert!(forbidden.is_empty(), "only klamm::embedded may export new items: {forbidden:#?}");
}

/// Lists the API of the crate whose `lib.rs` is in this directory.
fn rust_api(directory: &Path) -> RustApi {
    let sources = Crate::read(directory);
    let mut lister = Lister {
        sources: &sources,
        impls: BTreeMap::new(),
        lines: BTreeSet::new(),
        internal: BTreeSet::new(),
        listed: BTreeSet::new(),
        mentioned: BTreeSet::new(),
    };
    lister.index_impls();
    lister.module(ROOT, "klamm");
    let exported = lister.listed.clone();
    while let Some(item) = lister.mentioned.difference(&lister.listed).next().copied() {
        lister.unnamed(item);
    }
    let lines = std::mem::take(&mut lister.lines);
    exported.into_iter().for_each(|item| lister.unnamed(item));
    RustApi { lines, aliases: lister.lines, internal: lister.internal }
}

struct Lister<'a> {
    sources: &'a Crate,
    /// `impl` blocks by the item that they are listed with: their type, or their trait if the type is foreign.
    impls: BTreeMap<usize, Vec<&'a (ModuleId, ItemImpl)>>,
    lines: BTreeSet<String>,
    internal: BTreeSet<String>,
    listed: BTreeSet<usize>,
    /// Items that signatures refer to.
    mentioned: BTreeSet<usize>,
}

/// Appends tokens as text, with spaces only where they are needed or usual. Paths lose their modules, and are
/// collected in `paths`.
fn render(tokens: TokenStream, text: &mut String, paths: &mut Vec<Vec<String>>) {
    let tokens: Vec<_> = tokens.into_iter().collect();
    let sign =
        |at: usize| if let Some(TokenTree::Punct(punct)) = tokens.get(at) { punct.as_char() } else { ' ' };
    let mut path = Vec::new();
    let mut at = 0;
    while let Some(token) = tokens.get(at) {
        at += 1;
        let after_word = text.ends_with(|last: char| last.is_alphanumeric() || "_>)".contains(last));
        match token {
            TokenTree::Ident(word) => {
                let word = word.to_string();
                path.push(word.clone());
                if word.starts_with(char::is_lowercase) && sign(at) == ':' && sign(at + 1) == ':' {
                    at += 2;
                    continue;
                }
                paths.push(std::mem::take(&mut path));
                text.push_str(if after_word { " " } else { "" });
                text.push_str(&word);
            }
            TokenTree::Literal(literal) => text.push_str(&literal.to_string()),
            TokenTree::Group(group) => {
                let (open, close) = match group.delimiter() {
                    Delimiter::Parenthesis => ("(", ")"),
                    Delimiter::Bracket => ("[", "]"),
                    Delimiter::Brace => ("{", "}"),
                    Delimiter::None => ("", ""),
                };
                text.push_str(open);
                render(group.stream(), text, paths);
                text.push_str(close);
            }
            TokenTree::Punct(punct) => match (punct.as_char(), sign(at)) {
                (',', next) if at == tokens.len() || next == '>' => {}
                (':', ':') => {
                    at += 1;
                    text.push_str(if after_word { "::" } else { "" });
                }
                ('-', '>') => {
                    at += 1;
                    text.push_str(" -> ");
                }
                (sign @ (',' | ':' | ';'), _) => text.extend([sign, ' ']),
                (sign @ ('+' | '='), _) => text.extend([' ', sign, ' ']),
                (sign, _) => text.push(sign),
            },
        }
    }
}

/// Generic parameters with their `where` clause.
fn generics(generics: &Generics) -> TokenStream {
    let clause = &generics.where_clause;
    quote!(#generics #clause)
}

/// Traits that these attributes derive.
fn derived(attributes: &[Attribute]) -> Vec<String> {
    let lists = attributes.iter().filter_map(|attribute| attribute.meta.require_list().ok());
    let lists = lists.filter(|list| list.path.is_ident("derive")).map(|list| list.tokens.to_string());
    let all = lists.collect::<Vec<_>>().join(",");
    let names = all.split(',').filter_map(|path| path.rsplit(':').next()).map(str::trim);
    let mut names: Vec<_> = names.filter(|name| !name.is_empty()).map(str::to_owned).collect();
    if names.iter().any(|name| name == "Error") {
        // As thiserror does.
        names.push("Display".to_owned());
    }
    names
}

impl Lister<'_> {
    /// Item of this crate that a path means in a module.
    fn local(&self, module: ModuleId, path: &[String]) -> Option<usize> {
        self.sources.resolve(module, path).into_iter().find_map(|target| {
            let Target::Item(item) = target else { return None };
            let is_type = matches!(
                self.sources.items[item].1,
                Item::Struct(_) | Item::Enum(_) | Item::Trait(_) | Item::Type(_)
            );
            is_type.then_some(item)
        })
    }

    fn is_private(&self, item: usize) -> bool {
        header(&self.sources.items[item].1).is_none_or(|(_, visibility, _)| !is_public(visibility))
    }

    fn index_impls(&mut self) {
        let sources = self.sources;
        for entry @ (module, block) in &sources.impls {
            let implemented = block.trait_.as_ref().map(|(_, path, _)| path);
            let own_type = if let Type::Path(own) = &*block.self_ty { Some(&own.path) } else { None };
            let owner =
                own_type.into_iter().chain(implemented).find_map(|path| self.local(*module, &segments(path)));
            let (target, mut paths) = (&block.self_ty, Vec::new());
            render(quote!(#implemented for #target), &mut String::new(), &mut paths);
            let mut named = paths.iter().filter_map(|path| self.local(*module, path));
            let is_private = named.any(|item| self.is_private(item));
            // `impl From<Own> for Foreign` belongs to its argument.
            let owner = owner.or_else(|| paths.iter().find_map(|path| self.local(*module, path)));
            if let Some(owner) = owner.filter(|_| !is_private) {
                self.impls.entry(owner).or_default().push(entry);
            }
        }
    }

    /// Text of tokens that are written in a module.
    fn text(&mut self, module: ModuleId, tokens: impl ToTokens) -> String {
        let (mut text, mut paths) = (String::new(), Vec::new());
        render(tokens.into_token_stream(), &mut text, &mut paths);
        for path in paths {
            self.mentioned.extend(self.local(module, &path).filter(|item| !self.is_private(*item)));
        }
        text
    }

    /// Adds the line `PATH KIND DETAIL`.
    fn line(&mut self, module: ModuleId, path: &str, kind: &str, detail: impl ToTokens) {
        let detail = self.text(module, detail);
        self.lines.insert(format!("{path} {kind} {detail}").trim_end().to_owned());
    }

    fn module(&mut self, module: ModuleId, path: &str) {
        for (name, target) in self.sources.exports(module) {
            let path = format!("{path}::{name}");
            match target {
                Target::Module(inner) => {
                    self.lines.insert(format!("{path} mod"));
                    self.module(inner, &path);
                }
                Target::Item(item) if self.is_private(item) => {}
                Target::Item(item) => self.item(item, &path),
                Target::Foreign(foreign) => {
                    self.lines.insert(format!("{path} use {}", foreign.join("::")));
                }
            }
        }
    }

    fn unnamed(&mut self, item: usize) {
        let (_, _, name) = header(&self.sources.items[item].1).expect("a named item");
        self.item(item, &format!("{UNNAMED}::{name}"));
    }

    fn item(&mut self, index: usize, path: &str) {
        let earlier = std::mem::take(&mut self.lines);
        self.definition(index, path);
        let lines = std::mem::replace(&mut self.lines, earlier);
        if self.sources.is_internal(self.sources.items[index].0) {
            // The line that declares a re-exported item belongs to the root package.
            let is_member =
                |line: &str| ["::", " impl ", " is "].iter().any(|next| line[path.len()..].starts_with(next));
            self.internal
                .extend(lines.iter().filter(|line| path.starts_with(UNNAMED) || is_member(line)).cloned());
        }
        self.lines.extend(lines);
    }

    fn definition(&mut self, index: usize, path: &str) {
        self.listed.insert(index);
        let &(module, ref item) = &self.sources.items[index];
        #[expect(clippy::wildcard_enum_match_arm, reason = "`Item` is not exhaustive")]
        match item {
            Item::Const(item) => self.line(module, path, "const", &item.ty),
            Item::Static(item) => self.line(module, path, "static", &item.ty),
            Item::Fn(item) => self.function(module, path, &item.sig),
            Item::Type(item) => {
                let (parameters, aliased) = (generics(&item.generics), &item.ty);
                self.line(module, path, "type", quote!(#parameters = #aliased));
            }
            Item::Struct(item) => {
                self.line(module, path, "struct", generics(&item.generics));
                self.fields(module, path, &item.fields, false);
            }
            Item::Enum(item) => {
                self.line(module, path, "enum", generics(&item.generics));
                for variant in item.variants.iter().filter(|variant| !is_for_tests(&variant.attrs)) {
                    self.variant(module, path, variant);
                }
            }
            Item::Trait(item) => self.trait_definition(module, path, item),
            _ => unreachable!("`header` knows no other items"),
        }
        for name in header(item).map(|(attributes, ..)| derived(attributes)).unwrap_or_default() {
            self.lines.insert(format!("{path} impl {name}"));
        }
        for (module, block) in self.impls.get(&index).cloned().unwrap_or_default() {
            self.implementation(*module, path, index, block);
        }
    }

    fn variant(&mut self, module: ModuleId, owner: &str, variant: &syn::Variant) {
        let path = format!("{owner}::{}", variant.ident);
        let discriminant = variant.discriminant.as_ref().map(|(_, value)| value);
        let shape = match &variant.fields {
            Fields::Unit => quote!(#discriminant),
            Fields::Named(_) => quote!({}),
            Fields::Unnamed(fields) => {
                let types = fields.unnamed.iter().map(|field| &field.ty);
                quote!((#(#types),*))
            }
        };
        self.line(module, &path, "variant", shape);
        if matches!(variant.fields, Fields::Named(_)) {
            self.fields(module, &path, &variant.fields, true);
        }
        for field in &variant.fields {
            // An attribute of thiserror.
            if field.attrs.iter().any(|attribute| attribute.path().is_ident("from")) {
                let source = &field.ty;
                self.line(module, owner, "impl", quote!(From<#source>));
            }
        }
    }

    fn fields(&mut self, module: ModuleId, path: &str, fields: &Fields, of_variant: bool) {
        for (index, field) in fields.iter().enumerate() {
            if (of_variant || is_public(&field.vis)) && !is_for_tests(&field.attrs) {
                let name = field.ident.as_ref().map_or_else(|| index.to_string(), ToString::to_string);
                self.line(module, &format!("{path}::{name}"), "field", &field.ty);
            }
        }
    }

    fn function(&mut self, module: ModuleId, path: &str, signature: &Signature) {
        let Signature { asyncness, generics, inputs, output, .. } = signature;
        let inputs = inputs.iter().map(|input| match input {
            FnArg::Receiver(receiver) => &receiver.ty,
            FnArg::Typed(parameter) => &parameter.ty,
        });
        let clause = &generics.where_clause;
        let kind = if asyncness.is_some() { "async fn" } else { "fn" };
        self.line(module, path, kind, quote!(#generics (#(#inputs),*) #output #clause));
        // A line of its own, so that making a function `const` is an addition.
        if signature.constness.is_some() {
            self.lines.insert(format!("{path} is const"));
        }
    }

    fn trait_definition(&mut self, module: ModuleId, path: &str, item: &ItemTrait) {
        let (parameters, bounds) = (generics(&item.generics), &item.supertraits);
        self.line(module, path, "trait", quote!(#parameters #bounds));
        for member in &item.items {
            #[expect(clippy::wildcard_enum_match_arm, reason = "`TraitItem` is not exhaustive")]
            let (name, has_default) = match member {
                TraitItem::Const(member) => {
                    self.line(module, &format!("{path}::{}", member.ident), "const", &member.ty);
                    (&member.ident, member.default.is_some())
                }
                TraitItem::Fn(member) if !is_for_tests(&member.attrs) => {
                    self.function(module, &format!("{path}::{}", member.sig.ident), &member.sig);
                    (&member.sig.ident, member.default.is_some())
                }
                TraitItem::Type(member) => {
                    let (parameters, bounds) = (generics(&member.generics), &member.bounds);
                    self.line(
                        module,
                        &format!("{path}::{}", member.ident),
                        "type",
                        quote!(#parameters #bounds),
                    );
                    (&member.ident, member.default.is_some())
                }
                _ => continue,
            };
            if has_default {
                self.lines.insert(format!("{path}::{name} has a default"));
            }
        }
    }

    fn implementation(&mut self, module: ModuleId, path: &str, owner: usize, block: &ItemImpl) {
        let target = &block.self_ty;
        let Some((_, implemented, _)) = &block.trait_ else {
            for member in &block.items {
                if let ImplItem::Fn(member) = member
                    && is_public(&member.vis)
                    && !is_for_tests(&member.attrs)
                {
                    self.function(module, &format!("{path}::{}", member.sig.ident), &member.sig);
                } else if let ImplItem::Const(member) = member
                    && is_public(&member.vis)
                    && !is_for_tests(&member.attrs)
                {
                    self.line(module, &format!("{path}::{}", member.ident), "const", &member.ty);
                }
            }
            return;
        };
        if implemented.is_ident("Drop") {
            return;
        }
        // The same text as for a derived trait, so that one can replace the other.
        let is_for_owner =
            matches!(&**target, Type::Path(own) if self.local(module, &segments(&own.path)) == Some(owner));
        let head = if is_for_owner { quote!(#implemented) } else { quote!(#implemented for #target) };
        self.line(module, path, "impl", &head);
        for member in &block.items {
            if let ImplItem::Type(member) = member {
                let (name, chosen) = (&member.ident, &member.ty);
                self.line(module, path, "impl", quote!(#head, #name = #chosen));
            }
        }
    }
}
