//! Security settings of the listeners, and the principal of the broker.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use ring::hmac;

use super::bearer::BearerTokens;
use super::listener::{ListenerSecurity, invalid};
use super::token_keys;
use klamm_client::kerberos::principal;
use klamm_config::listener::{Listener, SecurityProtocol, controller_listener, inter_broker, listeners};
use klamm_config::security::SecurityConfig;
use klamm_config::{BrokerConfig, ConfigError, java_security};
use klamm_security::jaas::LoginModule;
use klamm_security::kerberos::acceptor::Service;
use klamm_security::kerberos::name::{Name, UserNames};
use klamm_security::principal::Principal;
use klamm_security::principal_mapping::PrincipalMapping;
use klamm_security::sasl::Mechanism;
use klamm_security::tls::{ClientAuth, subject};

/// Reads the settings of a listener.
///
/// # Errors
/// Settings with which the listener could serve nobody.
pub fn of_listener(config: &BrokerConfig, listener: &Listener) -> Result<Arc<ListenerSecurity>, ConfigError> {
    let own = config.security_of(&listener.name)?;
    if listener.protocol == SecurityProtocol::Plaintext {
        return Ok(Arc::new(ListenerSecurity::open()));
    }
    let has_sasl = listener.protocol.has_sasl();
    let mechanisms = if has_sasl { mechanisms(&own, listener)? } else { Vec::new() };
    let mut security = ListenerSecurity {
        protocol: listener.protocol,
        passwords: BTreeMap::new(),
        bearer: BearerTokens::default(),
        kerberos: None,
        principals: PrincipalMapping::parse(&own.ssl_principal_mapping_rules).map_err(ConfigError)?,
        session_ms: BTreeMap::new(),
        token_secret: own
            .delegation_token_secret_key
            .as_ref()
            .map(|secret| hmac::Key::new(hmac::HMAC_SHA512, secret.reveal().as_bytes())),
        failure_delay_ms: own.connection_failed_authentication_delay_ms.into(),
        frame_bytes_max: usize::try_from(own.sasl_server_max_receive_size).unwrap_or(0),
        mechanisms,
    };
    for mechanism in security.mechanisms.clone() {
        let own = config.security_for(&listener.name, mechanism)?;
        security.session_ms.insert(mechanism, own.connections_max_reauth_ms);
        let module = config.login_module(&listener.name, mechanism)?;
        match (mechanism, own.callback_class()) {
            (Mechanism::OAuthBearer, _) => security.bearer = token_keys::bearer_tokens(config, listener)?,
            (Mechanism::Plain, None) => security.passwords = passwords(module),
            (Mechanism::Gssapi, None) => {
                let key = BrokerConfig::login_key(&listener.name, mechanism);
                let service = kerberos(&own, module)
                    .and_then(|(principal, keytab, users)| Service::open(principal, keytab, users));
                let service = service.map_err(|problem| invalid(listener, format!("{key}: {problem}")));
                security.kerberos = Some(service?);
            }
            (Mechanism::Scram(_), None) => {}
            (Mechanism::Plain | Mechanism::Scram(_) | Mechanism::Gssapi, Some(class)) => {
                let problem = format!(
                    "{mechanism}: klamm cannot load Java classes: remove sasl.server.callback.handler.class={class}"
                );
                return Err(invalid(listener, problem));
            }
        }
    }
    Ok(Arc::new(security))
}

fn mechanisms(config: &SecurityConfig, listener: &Listener) -> Result<Vec<Mechanism>, ConfigError> {
    let names = &config.sasl_enabled_mechanisms;
    let known = |name: &String| {
        Mechanism::from_name(name).ok_or_else(|| {
            let known = Mechanism::ALL.map(Mechanism::name).join(", ");
            invalid(
                listener,
                format!("sasl.enabled.mechanisms: unsupported mechanism {name} (supported: {known})"),
            )
        })
    };
    let found: Vec<_> = names.iter().map(known).collect::<Result<_, _>>()?;
    if found.is_empty() {
        return Err(invalid(listener, "sasl.enabled.mechanisms is empty, so no client could authenticate"));
    }
    Ok(found)
}

/// Principal of the broker, its keytab, and the users that other principals are.
fn kerberos(
    config: &SecurityConfig,
    module: Option<LoginModule>,
) -> Result<(Name, PathBuf, UserNames), String> {
    let realms = java_security::realms();
    let (own, keytab) = principal(&module.map(|module| module.options).unwrap_or_default(), &realms)?;
    let default_realm = realms.default_realm.as_ref().unwrap_or(&own.realm);
    let users = UserNames::parse(&config.sasl_kerberos_principal_to_local_rules, default_realm)?;
    Ok((own, keytab, users))
}

/// Users of PLAIN, which stand in the options `user_NAME`.
fn passwords(module: Option<LoginModule>) -> BTreeMap<String, String> {
    let options = module.map(|module| module.options).unwrap_or_default();
    let user = |(key, value): (String, String)| Some((key.strip_prefix("user_")?.to_owned(), value));
    options.into_iter().filter_map(user).collect()
}

/// Principal of this node at controllers: that of its login, or of its certificate.
pub(super) fn own_principal(config: &BrokerConfig) -> Result<Principal, ConfigError> {
    let listeners = listeners(config)?;
    let (name, protocol, mechanism) = match (controller_listener(config)?, inter_broker(config, &listeners)) {
        (Some((name, protocol)), _) => {
            (name, protocol, config.security()?.sasl_mechanism_controller_protocol)
        }
        (None, Some(Listener { name, protocol, .. })) => {
            (name.clone(), *protocol, config.security_of(name)?.sasl_mechanism_inter_broker_protocol)
        }
        (None, None) => return Ok(Principal::anonymous()),
    };
    let own = config.security_of(&name)?;
    match protocol {
        SecurityProtocol::Plaintext => Ok(Principal::anonymous()),
        SecurityProtocol::Ssl => {
            let settings = own.tls(&name, false)?;
            // A listener that does not ask for the certificate knows the node as ANONYMOUS.
            if settings.client_auth == ClientAuth::None {
                return Ok(Principal::anonymous());
            }
            let name = settings.certificate().ok().flatten().and_then(|certificate| subject(&certificate));
            let rules = PrincipalMapping::parse(&own.ssl_principal_mapping_rules).map_err(ConfigError)?;
            Ok(name
                .and_then(|name| rules.name(&name))
                .map_or_else(Principal::anonymous, |name| Principal::user(&name)))
        }
        SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => {
            let mechanism = Mechanism::from_name(&mechanism);
            let module = mechanism.map(|mechanism| config.login_module(&name, mechanism)).transpose()?;
            let module = module.flatten();
            let user = if mechanism == Some(Mechanism::Gssapi) {
                kerberos(&own, module).ok().and_then(|(principal, _, users)| users.user(&principal).ok())
            } else {
                module.and_then(|module| module.options.get("username").cloned())
            };
            Ok(user.map_or_else(Principal::anonymous, |user| Principal::user(&user)))
        }
    }
}
