//! Module tree of a crate and of the workspace crates below it, parsed from its sources, and the resolution of names in it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use quote::ToTokens as _;
use syn::{Attribute, Expr, Item, ItemImpl, Stmt, UseTree, Visibility};

use super::macros::Macro;

/// Index into [`Crate::modules`].
pub(super) type ModuleId = usize;

pub(super) const ROOT: ModuleId = 0;

/// Module that is left out, so that no release promises the internals that its aliases name.
const DEPRECATED: &str = "deprecated";

/// Result of resolving a name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    Module(ModuleId),
    /// Index into [`Crate::items`].
    Item(usize),
    /// Path into another crate.
    Foreign(Vec<String>),
}

enum Definition {
    Here(Target),
    Imported(Vec<String>),
}

struct Name {
    name: String,
    is_public: bool,
    definition: Definition,
}

#[derive(Default)]
struct Module {
    parent: ModuleId,
    /// Root of the module's crate.
    root: ModuleId,
    names: Vec<Name>,
    /// Paths of `use path::*`, each with its visibility.
    globs: Vec<(Vec<String>, bool)>,
}

/// Items of a crate outside of `#[cfg(test)]`, with its macros expanded.
#[derive(Default)]
pub(super) struct Crate {
    modules: Vec<Module>,
    pub(super) items: Vec<(ModuleId, Item)>,
    pub(super) impls: Vec<(ModuleId, ItemImpl)>,
    /// Roots of the workspace crates, by name.
    crates: BTreeMap<String, ModuleId>,
    macros: BTreeMap<String, Macro>,
    /// Macro calls that are not expanded yet.
    calls: Vec<(ModuleId, syn::Macro)>,
}

pub(super) fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

pub(super) fn is_for_tests(attributes: &[Attribute]) -> bool {
    let is_test = |condition: &str| condition == "test" || condition.contains("\"test-util\"");
    let mut lists = attributes.iter().filter_map(|attribute| attribute.meta.require_list().ok());
    lists.any(|list| list.path.is_ident("cfg") && is_test(&list.tokens.to_string()))
}

pub(super) fn segments(path: &syn::Path) -> Vec<String> {
    path.segments.iter().map(|segment| segment.ident.to_string()).collect()
}

/// Attributes, visibility and name of an item that defines a name and is not a module.
pub(super) fn header(item: &Item) -> Option<(&[Attribute], &Visibility, &syn::Ident)> {
    #[expect(clippy::wildcard_enum_match_arm, reason = "`Item` is not exhaustive")]
    match item {
        Item::Const(item) => Some((&item.attrs, &item.vis, &item.ident)),
        Item::Enum(item) => Some((&item.attrs, &item.vis, &item.ident)),
        Item::Fn(item) => Some((&item.attrs, &item.vis, &item.sig.ident)),
        Item::Static(item) => Some((&item.attrs, &item.vis, &item.ident)),
        Item::Struct(item) => Some((&item.attrs, &item.vis, &item.ident)),
        Item::Trait(item) => Some((&item.attrs, &item.vis, &item.ident)),
        Item::Type(item) => Some((&item.attrs, &item.vis, &item.ident)),
        _ => None,
    }
}

fn parse(file: &Path) -> Vec<Item> {
    let source = fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    syn::parse_file(&source).unwrap_or_else(|error| panic!("{}: {error}", file.display())).items
}

impl Crate {
    /// Reads `lib.rs` of a directory with all of its modules, and the crates in `../crates`.
    pub(super) fn read(directory: &Path) -> Self {
        let mut this = Self { modules: vec![Module::default()], ..Self::default() };
        this.add(ROOT, directory, parse(&directory.join("lib.rs")));
        for entry in fs::read_dir(directory.with_file_name("crates")).into_iter().flatten().flatten() {
            let (root, directory) = (this.modules.len(), entry.path().join("src"));
            this.modules.push(Module { parent: root, root, ..Module::default() });
            this.crates
                .insert(format!("klamm_{}", entry.file_name().to_string_lossy().replace('-', "_")), root);
            this.add(root, &directory, parse(&directory.join("lib.rs")));
        }
        while let Some((module, call)) = this.calls.pop() {
            let name = segments(&call.path).pop().unwrap_or_default();
            // Macros of other crates, such as `thread_local!`, declare nothing public here.
            let Some(rules) = this.macros.get(&name) else { continue };
            let tokens = rules.expand(&call.tokens);
            let tokens = tokens.unwrap_or_else(|| panic!("no rule matches {}", call.to_token_stream()));
            let file: syn::File = syn::parse2(tokens).unwrap_or_else(|error| panic!("{name}!: {error}"));
            this.add(module, directory, file.items);
        }
        this
    }

    /// Adds items to a module whose submodules are in `directory`.
    fn add(&mut self, module: ModuleId, directory: &Path, items: Vec<Item>) {
        for item in items {
            #[expect(clippy::wildcard_enum_match_arm, reason = "`Item` is not exhaustive")]
            match item {
                Item::Mod(item) if item.ident == DEPRECATED => {}
                Item::Mod(item) if !is_for_tests(&item.attrs) => self.add_module(module, directory, item),
                Item::Use(item) if !is_for_tests(&item.attrs) => {
                    self.add_import(module, Vec::new(), &item.tree, is_public(&item.vis));
                }
                Item::Impl(item) if !is_for_tests(&item.attrs) => self.impls.push((module, item)),
                Item::Macro(item) if !is_for_tests(&item.attrs) => match item.ident {
                    Some(name) => {
                        let former = self.macros.insert(name.to_string(), Macro::new(item.mac.tokens));
                        assert!(former.is_none(), "two macros are named {name}");
                    }
                    None => self.calls.push((module, item.mac)),
                },
                // Macros keep their imports in `const _: () = { … }`, together with the `impl` blocks that need them.
                Item::Const(item) if item.ident == "_" => {
                    let Expr::Block(block) = *item.expr else { continue };
                    for statement in block.block.stmts {
                        if let Stmt::Item(Item::Impl(item)) = statement {
                            self.impls.push((module, item));
                        }
                    }
                }
                item => {
                    if let Some((attributes, visibility, name)) = header(&item)
                        && !is_for_tests(attributes)
                    {
                        let definition = Definition::Here(Target::Item(self.items.len()));
                        self.define(module, name.to_string(), is_public(visibility), definition);
                        self.items.push((module, item));
                    }
                }
            }
        }
    }

    fn define(&mut self, module: ModuleId, name: String, is_public: bool, definition: Definition) {
        self.modules[module].names.push(Name { name, is_public, definition });
    }

    fn add_module(&mut self, parent: ModuleId, directory: &Path, item: syn::ItemMod) {
        let (id, name) = (self.modules.len(), item.ident.to_string());
        let directory = directory.join(&name);
        self.modules.push(Module { parent, root: self.modules[parent].root, ..Module::default() });
        self.define(parent, name, is_public(&item.vis), Definition::Here(Target::Module(id)));
        let items = item.content.map(|(_, items)| items).unwrap_or_else(|| {
            let beside = directory.with_extension("rs");
            parse(&if beside.exists() { beside } else { directory.join("mod.rs") })
        });
        self.add(id, &directory, items);
    }

    fn add_import(&mut self, module: ModuleId, mut path: Vec<String>, tree: &UseTree, is_public: bool) {
        let (imported, renamed) = match tree {
            UseTree::Path(tree) if tree.ident == DEPRECATED => return,
            UseTree::Path(tree) => {
                path.push(tree.ident.to_string());
                return self.add_import(module, path, &tree.tree, is_public);
            }
            UseTree::Group(group) => {
                return group
                    .items
                    .iter()
                    .for_each(|tree| self.add_import(module, path.clone(), tree, is_public));
            }
            UseTree::Glob(_) => return self.modules[module].globs.push((path, is_public)),
            UseTree::Name(tree) => (&tree.ident, None),
            UseTree::Rename(tree) => (&tree.ident, Some(tree.rename.to_string())),
        };
        if imported != "self" {
            path.push(imported.to_string());
        }
        let name = renamed.or_else(|| path.last().cloned()).unwrap_or_default();
        self.define(module, name, is_public, Definition::Imported(path));
    }

    /// True for a module of a crate in `../crates`.
    pub(super) fn is_internal(&self, module: ModuleId) -> bool {
        self.modules[module].root != ROOT
    }

    /// Targets of a path as written in a module. A name can have one in each namespace.
    pub(super) fn resolve(&self, module: ModuleId, path: &[String]) -> Vec<Target> {
        self.resolve_beside(module, path, &mut Vec::new())
    }

    /// `active` has the names that are being resolved, which cannot take part in their own resolution.
    fn resolve_beside(
        &self,
        module: ModuleId,
        path: &[String],
        active: &mut Vec<(ModuleId, String)>,
    ) -> Vec<Target> {
        let mut targets = vec![Target::Module(module)];
        for (index, segment) in path.iter().enumerate() {
            let inside = targets.iter().find_map(|target| match target {
                Target::Module(module) => Some(*module),
                Target::Item(_) | Target::Foreign(_) => None,
            });
            targets = match (inside, segment.as_str(), targets.first()) {
                (Some(module), "crate", _) => vec![Target::Module(self.modules[module].root)],
                (Some(module), "self", _) => vec![Target::Module(module)],
                (Some(module), "super", _) => vec![Target::Module(self.modules[module].parent)],
                (Some(module), name, _) => self.look_up(module, name, active),
                (None, _, Some(Target::Foreign(start))) => {
                    return vec![Target::Foreign([start, &path[index..]].concat())];
                }
                (None, ..) => return Vec::new(),
            };
            if targets.is_empty() && index == 0 {
                let Some(root) = self.crates.get(segment) else {
                    return vec![Target::Foreign(path.to_vec())];
                };
                targets.push(Target::Module(*root));
            }
        }
        targets
    }

    fn look_up(&self, module: ModuleId, name: &str, active: &mut Vec<(ModuleId, String)>) -> Vec<Target> {
        let key = (module, name.to_owned());
        let is_active = active.contains(&key);
        active.push(key);
        let mut targets = Vec::new();
        for found in self.modules[module].names.iter().filter(|found| found.name == name) {
            match &found.definition {
                Definition::Here(target) => targets.push(target.clone()),
                Definition::Imported(_) if is_active => {}
                Definition::Imported(path) => targets.extend(self.resolve_beside(module, path, active)),
            }
        }
        if targets.is_empty() && !is_active {
            for (path, _) in &self.modules[module].globs {
                if let [Target::Module(other)] = self.resolve_beside(module, path, active)[..] {
                    targets.extend(self.look_up(other, name, active));
                }
            }
        }
        active.pop();
        targets
    }

    /// Public names of a module with their targets.
    pub(super) fn exports(&self, module: ModuleId) -> Vec<(&str, Target)> {
        let mut exports = Vec::new();
        for name in self.modules[module].names.iter().filter(|name| name.is_public) {
            let targets = match &name.definition {
                Definition::Here(target) => vec![target.clone()],
                Definition::Imported(path) => self.resolve(module, path),
            };
            assert!(!targets.is_empty(), "cannot resolve the export {}", name.name);
            exports.extend(targets.into_iter().map(|target| (name.name.as_str(), target)));
        }
        for (path, _) in self.modules[module].globs.iter().filter(|(_, is_public)| *is_public) {
            let [Target::Module(other)] = self.resolve(module, path)[..] else {
                panic!("cannot list the exports of {}::*", path.join("::"))
            };
            exports.extend(self.exports(other));
        }
        exports
    }
}
