//! State of an authentication on one connection: which mechanism was chosen, and which message comes next.
//!
//! The frames around it (SaslHandshake, SaslAuthenticate, or tokens without a header after SaslHandshake version 0) are
//! the business of `net`.

use std::fmt;

use super::scram::Exchange;
use super::{Credentials, Login, Mechanism, Refusal, Step, gssapi, oauth, plain};

/// Authentication that is under way.
pub struct Authentication {
    mechanism: Mechanism,
    state: State,
}

impl fmt::Debug for Authentication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "authentication with {}", self.mechanism)
    }
}

enum State {
    First,
    Scram(Exchange),
    Gssapi(Box<gssapi::Exchange>),
    /// The client was told why its token is invalid, and has to confirm that before the refusal (RFC 7628).
    RefusedToken(Refusal),
    Ended,
}

impl Authentication {
    /// Begins with the mechanism that the client chose.
    #[must_use]
    pub fn new(mechanism: Mechanism) -> Self {
        Self { mechanism, state: State::First }
    }

    /// Mechanism that the client chose.
    #[must_use]
    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// Refusal that follows whatever the client sends next.
    pub fn pending_refusal(&self) -> Option<&Refusal> {
        if let State::RefusedToken(refusal) = &self.state { Some(refusal) } else { None }
    }

    /// Takes the client's next token. `nonce` is random, `now_ms` the time since 1970.
    ///
    /// # Errors
    /// The refusal with which the authentication ends.
    pub fn step(
        &mut self,
        token: &[u8],
        nonce: &str,
        now_ms: i64,
        credentials: &impl Credentials,
    ) -> Result<Step, Refusal> {
        match (std::mem::replace(&mut self.state, State::Ended), self.mechanism) {
            (State::First, Mechanism::Plain) => {
                plain::authenticate(token, credentials).map(|login| Step::Complete(Vec::new(), login))
            }
            (State::First, Mechanism::Scram(hash)) => {
                let (exchange, reply) = Exchange::begin(hash, token, nonce, credentials)?;
                self.state = State::Scram(exchange);
                Ok(Step::Continue(reply))
            }
            (State::Scram(exchange), _) => exchange.finish(token),
            (State::First, Mechanism::Gssapi) => {
                let (exchange, reply) = gssapi::Exchange::begin(token, now_ms, credentials)?;
                self.state = State::Gssapi(Box::new(exchange));
                Ok(Step::Continue(reply))
            }
            (State::Gssapi(exchange), _) => {
                let (exchange, step) = exchange.next(token)?;
                if let Some(exchange) = exchange {
                    self.state = State::Gssapi(Box::new(exchange));
                }
                Ok(step)
            }
            (State::First, Mechanism::OAuthBearer) => {
                match oauth::authenticate(token, now_ms, credentials)? {
                    Ok(login) => Ok(Step::Complete(Vec::new(), login)),
                    Err(refusal) => {
                        let status = refusal.message.unwrap_or(oauth::INVALID_TOKEN);
                        self.state = State::RefusedToken(refusal);
                        Ok(Step::Continue(status.as_bytes().to_vec()))
                    }
                }
            }
            (State::RefusedToken(refusal), _) => Err(refusal),
            (State::Ended, _) => Err(Refusal::untold(None, "token after the end of the authentication")),
        }
    }
}

/// True where a session that was authenticated as `before` may continue as `now` (KIP-368).
#[must_use]
pub fn may_change(before: &Login, now: &Login) -> bool {
    before.principal == now.principal
}
