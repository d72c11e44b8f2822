//! Expansion of the crate's own `macro_rules!`, which declare a large part of the public types.
//!
//! There is no hygiene and no backtracking. A call that no rule matches fails the test, so nothing is silently missed.

use std::collections::BTreeMap;

use proc_macro2::{Delimiter, Group, Ident, Span, TokenStream, TokenTree};
use quote::ToTokens;
use syn::ext::IdentExt as _;
use syn::parse::discouraged::Speculative as _;
use syn::parse::{Parse, ParseStream, Parser as _};

/// Part of a rule's matcher or body.
enum Pattern {
    Token(TokenTree),
    Group(Delimiter, Vec<Self>),
    /// `$name:kind` in a matcher. In a body the kind is empty.
    Variable {
        name: String,
        kind: String,
    },
    /// `$(…)*`, `$(…)+` or `$(…)?`, with the separator.
    Repetition {
        inner: Vec<Self>,
        separator: Option<TokenTree>,
        operator: char,
    },
}

#[derive(Clone)]
enum Binding {
    One(TokenStream),
    Many(Vec<Self>),
}

type Bindings = BTreeMap<String, Binding>;

/// Rules of a macro, each with matcher and body.
pub(super) struct Macro(Vec<(Vec<Pattern>, Vec<Pattern>)>);

impl Macro {
    /// Reads the tokens between the braces of `macro_rules! name { … }`.
    pub(super) fn new(rules: TokenStream) -> Self {
        let groups = rules.into_iter().filter_map(|token| {
            if let TokenTree::Group(group) = token { Some(group.stream()) } else { None }
        });
        let groups: Vec<_> = groups.collect();
        let rule = |rule: &[TokenStream]| (patterns(rule[0].clone(), true), patterns(rule[1].clone(), false));
        Self(groups.chunks(2).map(rule).collect())
    }

    /// Expands a call by the first rule that matches.
    pub(super) fn expand(&self, arguments: &TokenStream) -> Option<TokenStream> {
        self.0.iter().find_map(|(matcher, body)| {
            let mut bindings = Bindings::new();
            match_all(matcher, arguments.clone(), &mut bindings).ok()?;
            Some(transcribe(body, &bindings.iter().map(|(name, bound)| (name.as_str(), bound)).collect()))
        })
    }
}

fn punctuation(token: &TokenTree) -> Option<char> {
    if let TokenTree::Punct(punct) = token { Some(punct.as_char()) } else { None }
}

fn patterns(tokens: TokenStream, is_matcher: bool) -> Vec<Pattern> {
    let mut tokens = tokens.into_iter();
    let mut found = Vec::new();
    while let Some(token) = tokens.next() {
        let mut next = || tokens.next().expect("a complete macro");
        let pattern = if let TokenTree::Group(group) = &token {
            Pattern::Group(group.delimiter(), patterns(group.stream(), is_matcher))
        } else if punctuation(&token) != Some('$') {
            Pattern::Token(token)
        } else {
            let after = next();
            if let TokenTree::Group(group) = after {
                let operator = |token: &TokenTree| punctuation(token).filter(|sign| "*+?".contains(*sign));
                let first = next();
                let (operator, separator) = match operator(&first) {
                    Some(operator) => (operator, None),
                    None => (operator(&next()).expect("a separator of one token"), Some(first)),
                };
                Pattern::Repetition { inner: patterns(group.stream(), is_matcher), separator, operator }
            } else if after.to_string() == "crate" {
                Pattern::Token(Ident::new("crate", Span::call_site()).into())
            } else {
                let kind = if is_matcher { [next(), next()][1].to_string() } else { String::new() };
                Pattern::Variable { name: after.to_string(), kind }
            }
        };
        found.push(pattern);
    }
    found
}

fn variables<'a>(patterns: &'a [Pattern], names: &mut Vec<&'a str>) {
    for pattern in patterns {
        match pattern {
            Pattern::Token(_) => {}
            Pattern::Variable { name, .. } => names.push(name),
            Pattern::Group(_, inner) | Pattern::Repetition { inner, .. } => variables(inner, names),
        }
    }
}

fn match_all(patterns: &[Pattern], tokens: TokenStream, bindings: &mut Bindings) -> syn::Result<()> {
    (|input: ParseStream<'_>| match_start(patterns, input, bindings)).parse2(tokens)
}

fn match_token(expected: &TokenTree, input: ParseStream<'_>) -> syn::Result<()> {
    let is_same = input.parse::<TokenTree>()?.to_string() == expected.to_string();
    if is_same { Ok(()) } else { Err(input.error("another token")) }
}

fn match_start(patterns: &[Pattern], input: ParseStream<'_>, bindings: &mut Bindings) -> syn::Result<()> {
    for pattern in patterns {
        match pattern {
            Pattern::Token(expected) => match_token(expected, input)?,
            Pattern::Group(delimiter, inner) => {
                let group: Group = input.parse()?;
                if group.delimiter() != *delimiter {
                    return Err(input.error("another delimiter"));
                }
                match_all(inner, group.stream(), bindings)?;
            }
            Pattern::Variable { name, kind } => {
                bindings.insert(name.clone(), Binding::One(fragment(kind, input)?));
            }
            Pattern::Repetition { inner, separator, operator } => {
                let mut rounds: Vec<Bindings> = Vec::new();
                while !input.is_empty() && (*operator != '?' || rounds.is_empty()) {
                    let (ahead, mut round) = (input.fork(), Bindings::new());
                    let separator = separator.as_ref().filter(|_| !rounds.is_empty());
                    if separator.is_some_and(|separator| match_token(separator, &ahead).is_err())
                        || match_start(inner, &ahead, &mut round).is_err()
                    {
                        break;
                    }
                    input.advance_to(&ahead);
                    rounds.push(round);
                }
                if *operator == '+' && rounds.is_empty() {
                    return Err(input.error("an empty repetition"));
                }
                let mut names = Vec::new();
                variables(inner, &mut names);
                for name in names {
                    let bound = rounds.iter_mut().filter_map(|round| round.remove(name));
                    bindings.insert(name.to_owned(), Binding::Many(bound.collect()));
                }
            }
        }
    }
    Ok(())
}

fn fragment(kind: &str, input: ParseStream<'_>) -> syn::Result<TokenStream> {
    fn tokens<T: Parse + ToTokens>(input: ParseStream<'_>) -> syn::Result<TokenStream> {
        input.parse::<T>().map(ToTokens::into_token_stream)
    }
    match kind {
        "expr" => tokens::<syn::Expr>(input),
        "ident" => Ident::parse_any(input).map(ToTokens::into_token_stream),
        "literal" => tokens::<syn::Lit>(input),
        "meta" => tokens::<syn::Meta>(input),
        "path" => tokens::<syn::Path>(input),
        "tt" => tokens::<TokenTree>(input),
        "ty" => tokens::<syn::Type>(input),
        "vis" => tokens::<syn::Visibility>(input),
        other => panic!("add the fragment specifier `{other}` to {}", file!()),
    }
}

fn transcribe(body: &[Pattern], bindings: &BTreeMap<&str, &Binding>) -> TokenStream {
    let mut tokens = TokenStream::new();
    for pattern in body {
        match pattern {
            Pattern::Token(token) => token.to_tokens(&mut tokens),
            Pattern::Group(delimiter, inner) => {
                Group::new(*delimiter, transcribe(inner, bindings)).to_tokens(&mut tokens);
            }
            Pattern::Variable { name, .. } => {
                let Some(Binding::One(bound)) = bindings.get(name.as_str()) else {
                    panic!("${name} is not bound at this depth")
                };
                bound.to_tokens(&mut tokens);
            }
            Pattern::Repetition { inner, separator, .. } => {
                let mut names = Vec::new();
                variables(inner, &mut names);
                let repeated = names.into_iter().filter_map(|name| match bindings.get(name)? {
                    Binding::Many(rounds) => Some((name, rounds)),
                    Binding::One(_) => None,
                });
                let repeated: Vec<_> = repeated.collect();
                for round in 0..repeated.first().map_or(0, |(_, rounds)| rounds.len()) {
                    if round > 0 {
                        separator.to_tokens(&mut tokens);
                    }
                    let mut bindings = bindings.clone();
                    bindings.extend(repeated.iter().map(|(name, rounds)| (*name, &rounds[round])));
                    tokens.extend(transcribe(inner, &bindings));
                }
            }
        }
    }
    tokens
}
