//! Keys about TLS, SASL and access control. Those of a listener come with its name or without it:
//! `listener.name.<name>.ssl.keystore.location` takes precedence over `ssl.keystore.location`.

use std::collections::BTreeMap;

use super::BrokerConfig;
use super::key::{ClassName, ConfigError, ConfigKey, Password, config_keys};
use super::oauth::{OAUTH_KEYS, OAuthSettings};
use super::unsupported::reason;
use klamm_security::jaas::LoginModule;
use klamm_security::jwt::TokenRules;
use klamm_security::sasl::Mechanism;
use klamm_security::tls::{AllowedChanges, PROTOCOLS, TlsSettings};

config_keys! {
    /// Security settings of a broker or of one of its listeners.
    pub struct SecurityConfig, table OWN_KEYS;

    // Access control.
    "authorizer.class.name" authorizer_class_name: String = "", ReadOnly, Checked(check_authorizer, "[org.apache.kafka.metadata.authorizer.StandardAuthorizer]"), "org.apache.kafka.metadata.authorizer.StandardAuthorizer checks every request against the ACLs of the cluster. It has to be set on all brokers and controllers.";
    "delegation.token.secret.key" delegation_token_secret_key: Option<Password> = null, ReadOnly, Any, "Secret with which delegation tokens are signed and verified, the same on all nodes. Without it there are no tokens.";
    "delegation.token.max.lifetime.ms" delegation_token_max_lifetime_ms: i64 = "604800000", ReadOnly, AtLeast(1), "Maximum lifetime in milliseconds of a delegation token, which no renewal extends.";
    "delegation.token.expiry.time.ms" delegation_token_expiry_time_ms: i64 = "86400000", ReadOnly, AtLeast(1), "Time in milliseconds after which a delegation token has to be renewed.";
    "delegation.token.expiry.check.interval.ms" delegation_token_expiry_check_interval_ms: i64 = "3600000", ReadOnly, AtLeast(1), "Interval in milliseconds at which expired delegation tokens are removed.";

    // TLS.
    "ssl.keystore.location" ssl_keystore_location: Option<String> = null, PerBroker, Any, "File with the private key and the certificates of the broker: PEM, PKCS12 or JKS.";
    "ssl.keystore.password" ssl_keystore_password: Option<Password> = null, PerBroker, Any, "Password of ssl.keystore.location.";
    "ssl.key.password" ssl_key_password: Option<Password> = null, PerBroker, Any, "Password of the private key, if it differs from that of the keystore.";
    "ssl.keystore.key" ssl_keystore_key: Option<Password> = null, PerBroker, Any, "Private key as PEM text, instead of a file.";
    "ssl.keystore.certificate.chain" ssl_keystore_certificate_chain: Option<Password> = null, PerBroker, Any, "Certificates for ssl.keystore.key as PEM text.";
    "ssl.keystore.type" ssl_keystore_type: String = "JKS", PerBroker, Any, "Type of the keystore. klamm recognizes it by the content.";
    "ssl.truststore.location" ssl_truststore_location: Option<String> = null, PerBroker, Any, "File with the certificates of trusted CAs, clients and nodes: PEM, PKCS12 or JKS.";
    "ssl.truststore.password" ssl_truststore_password: Option<Password> = null, PerBroker, Any, "Password of ssl.truststore.location.";
    "ssl.truststore.certificates" ssl_truststore_certificates: Option<Password> = null, PerBroker, Any, "Trusted certificates as PEM text, instead of a file.";
    "ssl.truststore.type" ssl_truststore_type: String = "JKS", PerBroker, Any, "Type of the truststore. klamm recognizes it by the content.";
    "ssl.client.auth" ssl_client_auth: String = "none", PerBroker, OneOf(&["required", "requested", "none"]), "Client certificates: required, requested or none. For SASL_SSL listeners, only the key with the listener's name counts.";
    "ssl.enabled.protocols" ssl_enabled_protocols: Vec<String> = "TLSv1.2,TLSv1.3", PerBroker, ListOf(PROTOCOLS), "Enabled versions of TLS. As in Java, versions before 1.2 may be listed and stay disabled.";
    "ssl.endpoint.identification.algorithm" ssl_endpoint_identification_algorithm: String = "https", PerBroker, OneOf(&["https", "HTTPS", ""]), "Checks that the certificate of another node has the name under which it is reached; an empty value disables that.";
    "ssl.principal.mapping.rules" ssl_principal_mapping_rules: String = "DEFAULT", ReadOnly, Any, "Rules that turn the name of a client certificate into a user name, as `RULE:pattern/replacement/[LU]` or `DEFAULT`.";

    // SASL.
    "sasl.enabled.mechanisms" sasl_enabled_mechanisms: Vec<String> = "GSSAPI", PerBroker, Distinct, "Mechanisms that clients may use: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI (Kerberos).";
    "sasl.jaas.config" sasl_jaas_config: Option<Password> = null, PerBroker, Any, "Login module with its options, set as `listener.name.<name>.<mechanism>.sasl.jaas.config`: `user_NAME=\"PASSWORD\"` for the clients of PLAIN, username and password for connections to other nodes; `keyTab` and `principal` for GSSAPI.";
    "sasl.mechanism.inter.broker.protocol" sasl_mechanism_inter_broker_protocol: String = "GSSAPI", PerBroker, Any, "Mechanism with which this broker authenticates to other brokers.";
    "sasl.mechanism.controller.protocol" sasl_mechanism_controller_protocol: String = "GSSAPI", ReadOnly, Any, "Mechanism with which this node authenticates to controllers.";
    "sasl.kerberos.service.name" sasl_kerberos_service_name: Option<String> = null, PerBroker, Any, "First part of the principals of other brokers, for connections to them by GSSAPI: `kafka` for `kafka/HOST@REALM`.";
    "sasl.kerberos.principal.to.local.rules" sasl_kerberos_principal_to_local_rules: Vec<String> = "DEFAULT", PerBroker, Distinct, "Rules that turn Kerberos principals into user names, as `RULE:[n:format](pattern)s/from/to/` or `DEFAULT`, which takes the first part of principals of the default realm.";
    "sasl.server.max.receive.size" sasl_server_max_receive_size: i32 = "524288", ReadOnly, AtLeast(1), "Maximum bytes of a request before authentication is complete.";
    "connections.max.reauth.ms" connections_max_reauth_ms: i64 = "0", ReadOnly, Any, "Maximum time in milliseconds until a client has to re-authenticate; 0 means no limit.";
    "connection.failed.authentication.delay.ms" connection_failed_authentication_delay_ms: i32 = "100", ReadOnly, AtLeast(0), "Delay in milliseconds before the response to a failed authentication.";
    "sasl.server.callback.handler.class" sasl_server_callback_handler_class: Option<ClassName> = null, ReadOnly, Any, "For OAUTHBEARER: org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler accepts signed tokens. Without it, unsecured tokens are accepted, which are for development only.";
    "sasl.oauthbearer.jwks.endpoint.url" sasl_oauthbearer_jwks_endpoint_url: Option<String> = null, ReadOnly, Any, "Public keys of the identity provider: an https, http or file URL of a JSON Web Key Set.";
    "sasl.oauthbearer.jwks.endpoint.refresh.ms" sasl_oauthbearer_jwks_endpoint_refresh_ms: i64 = "3600000", ReadOnly, AtLeast(1), "Interval in milliseconds at which the public keys are read again.";
    "sasl.oauthbearer.expected.audience" sasl_oauthbearer_expected_audience: Vec<String> = "", ReadOnly, Distinct, "Audiences of which a token has to name one.";
    "sasl.oauthbearer.expected.issuer" sasl_oauthbearer_expected_issuer: Option<String> = null, ReadOnly, Any, "Issuer that a token has to name.";
    "sasl.oauthbearer.allow.unverified.audience" sasl_oauthbearer_allow_unverified_audience: bool = "false", ReadOnly, Any, "Accepts tokens for any audience, if none is expected.";
    "sasl.oauthbearer.allow.unverified.issuer" sasl_oauthbearer_allow_unverified_issuer: bool = "false", ReadOnly, Any, "Accepts tokens of any issuer, if none is expected.";
    "sasl.oauthbearer.clock.skew.seconds" sasl_oauthbearer_clock_skew_seconds: i32 = "30", ReadOnly, AtLeast(0), "Difference in seconds between the clocks of the identity provider and the broker that is tolerated for signed tokens.";
    "sasl.oauthbearer.scope.claim.name" sasl_oauthbearer_scope_claim_name: String = "scope", ReadOnly, Any, "Claim of a token with its scopes.";
    "sasl.oauthbearer.sub.claim.name" sasl_oauthbearer_sub_claim_name: String = "sub", ReadOnly, Any, "Claim of a token with the user name.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms" sasl_oauthbearer_jwks_endpoint_retry_backoff_ms: i64 = "100", ReadOnly, Any, "Backoff in milliseconds before the public keys are requested again after an error. It doubles each time.";
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms" sasl_oauthbearer_jwks_endpoint_retry_backoff_max_ms: i64 = "10000", ReadOnly, Any, "Time in milliseconds during which that request is retried. A broker that gets no keys at startup exits after this time.";

    "ssl.cipher.suites" ssl_cipher_suites: Vec<String> = "", PerBroker, Distinct, "Enabled cipher suites, by their IANA names; empty for all. Those that klamm lacks are skipped, and one has to remain.";
    "ssl.allow.dn.changes" ssl_allow_dn_changes: bool = "false", ReadOnly, Any, "Lets AlterConfigs set a keystore whose certificate has another subject.";
    "ssl.allow.san.changes" ssl_allow_san_changes: bool = "false", ReadOnly, Any, "Lets AlterConfigs set a keystore whose certificate lacks subject alternative names of the current one.";
}

/// Keys of the keystore and of the truststore: as a file, and as PEM text.
const STORE_FORMS: [[&[&str]; 2]; 2] = [
    [&["ssl.keystore.location"], &["ssl.keystore.key", "ssl.keystore.certificate.chain"]],
    [&["ssl.truststore.location"], &["ssl.truststore.certificates"]],
];

/// Keys of [`SecurityConfig`], and those for obtaining tokens.
pub static SECURITY_KEYS: &[ConfigKey] = &{
    let mut keys = [OWN_KEYS[0]; OWN_KEYS.len() + OAUTH_KEYS.len()];
    let (own, oauth) = keys.split_at_mut(OWN_KEYS.len());
    own.copy_from_slice(OWN_KEYS);
    oauth.copy_from_slice(OAUTH_KEYS);
    keys
};

/// Keys that the authorizer reads, once and from the static configuration.
pub(crate) const AUTHORIZER_KEYS: [&str; 3] = ["super.users", ALLOW_EVERYONE, DRY_RUN];
pub const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
const DRY_RUN: &str = "klamm.acl.dry.run";

/// Class of Kafka's authorizer.
pub const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Classes by which Kafka validates signed tokens, also in their place before version 4.1.
pub const TOKEN_VALIDATORS: [&str; 2] = [
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
];

/// Class that Kafka uses for OAUTHBEARER if none is configured.
pub const UNSECURED_VALIDATOR: &str = "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler";

fn check_authorizer(value: &super::key::ParsedConfigValue) -> Result<(), String> {
    let name = value.to_string();
    let is_known = name.is_empty() || name == AUTHORIZER;
    is_known.then_some(()).ok_or_else(|| format!("klamm has {AUTHORIZER} and cannot run other classes"))
}

/// Reads the login module of a mechanism from the value of a key.
///
/// # Errors
/// A value that is no login module, or another one.
pub fn login_module(key: &str, text: &str, mechanism: Mechanism) -> Result<LoginModule, ConfigError> {
    let module = LoginModule::parse(text).map_err(|error| ConfigError(format!("{key}: {error}")))?;
    // Options of a class that klamm does not have could mean anything.
    if module.class != mechanism.login_class() {
        let class = module.class;
        let built_in = mechanism.login_class();
        return Err(ConfigError(format!(
            "{key}: klamm runs no Java class {class}, and has {built_in} built in"
        )));
    }
    Ok(module)
}

impl BrokerConfig {
    /// True if a resource without ACLs is open to everybody.
    pub fn allows_everyone(&self) -> bool {
        self.authorizer_flag(ALLOW_EVERYONE)
    }

    /// True if denied requests are logged and served.
    pub fn is_acl_dry_run(&self) -> bool {
        self.authorizer_flag(DRY_RUN)
    }

    /// The authorizer does not read stored values.
    fn authorizer_flag(&self, key: &str) -> bool {
        self.layers.statics.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// Security settings that hold for a listener: its own keys take precedence.
    ///
    /// # Errors
    /// The first invalid value.
    pub fn security_of(&self, listener: &str) -> Result<SecurityConfig, ConfigError> {
        self.security_with(&[&format!("listener.name.{}.", listener.to_lowercase())])
    }

    /// Settings that hold for a mechanism of a listener: keys with the name of both come first.
    ///
    /// # Errors
    /// The first invalid value.
    pub fn security_for(&self, listener: &str, mechanism: Mechanism) -> Result<SecurityConfig, ConfigError> {
        let own = format!("listener.name.{}.", listener.to_lowercase());
        self.security_with(&[&own, &format!("{own}{}.", mechanism.name().to_lowercase())])
    }

    /// Settings of OAUTHBEARER on a listener, and for connections to that listener on other nodes.
    ///
    /// # Errors
    /// The first invalid value.
    pub fn oauth_of(&self, listener: &str) -> Result<OAuthSettings, ConfigError> {
        let own = format!("listener.name.{}.", listener.to_lowercase());
        let module = self.login_module(listener, Mechanism::OAuthBearer)?;
        let options = module.map(|module| module.options).unwrap_or_default();
        OAuthSettings::new(&self.values_with(&[&own, &format!("{own}oauthbearer.")]), options)
    }

    /// Security settings of the whole broker.
    ///
    /// # Errors
    /// The first invalid value.
    pub fn security(&self) -> Result<SecurityConfig, ConfigError> {
        self.security_with(&[])
    }

    /// Key with the login module of a mechanism.
    pub fn login_key(listener: &str, mechanism: Mechanism) -> String {
        let listener = listener.to_lowercase();
        let mechanism = mechanism.name().to_lowercase();
        format!("listener.name.{listener}.{mechanism}.sasl.jaas.config")
    }

    /// Login module of a mechanism; `None` if it is not set.
    ///
    /// # Errors
    /// A value that is no login module.
    pub fn login_module(
        &self,
        listener: &str,
        mechanism: Mechanism,
    ) -> Result<Option<LoginModule>, ConfigError> {
        let key = Self::login_key(listener, mechanism);
        self.layers.get(&key).map(|text| login_module(&key, text, mechanism)).transpose()
    }

    fn security_with(&self, prefixes: &[&str]) -> Result<SecurityConfig, ConfigError> {
        SecurityConfig::read(&self.values_with(prefixes), std::sync::Arc::clone(&self.layers))
    }

    /// Keys with a later prefix take precedence.
    fn values_with(&self, prefixes: &[&str]) -> BTreeMap<String, String> {
        let mut values = self.layers.effective();
        for prefix in prefixes {
            let own: BTreeMap<_, _> = values
                .iter()
                .filter_map(|(name, value)| Some((name.strip_prefix(prefix)?.to_owned(), value.clone())))
                .collect();
            // A listener's store replaces the general one, also if one is a file and the other PEM text, as that
            // of `--tls` is.
            for forms in STORE_FORMS {
                let is_own = |keys: &[&str]| {
                    keys.iter().any(|key| own.get(*key).is_some_and(|value| !value.is_empty()))
                };
                for (form, other) in [(forms[0], forms[1]), (forms[1], forms[0])] {
                    if is_own(form) {
                        values.retain(|key, _| !other.contains(&key.as_str()));
                    }
                }
            }
            values.extend(own);
        }
        values
    }
}

impl SecurityConfig {
    /// Class that would check the logins; `None` for Kafka's own.
    #[must_use]
    pub fn callback_class(&self) -> Option<&str> {
        self.sasl_server_callback_handler_class
            .as_ref()
            .map(|class| class.0.as_str())
            .filter(|class| !class.is_empty())
    }

    /// True if requests are checked against ACLs.
    #[must_use]
    pub fn has_authorizer(&self) -> bool {
        !self.authorizer_class_name.is_empty()
    }

    /// Differences that a listener's new certificate may have from the present one.
    pub fn allowed_changes(&self) -> AllowedChanges {
        AllowedChanges { subject: self.ssl_allow_dn_changes, alternative_names: self.ssl_allow_san_changes }
    }

    /// Settings of TLS. `has_sasl` says that the listener also has SASL: client certificates then need the listener's own
    /// key, as `ssl.client.auth` alone is about SSL listeners (`ChannelBuilders`).
    ///
    /// # Errors
    /// Values that contradict each other.
    pub fn tls(&self, listener: &str, has_sasl: bool) -> Result<TlsSettings, ConfigError> {
        let text =
            |password: &Option<Password>| password.as_ref().map(|password| password.reveal().to_owned());
        let own_auth = format!("listener.name.{}.ssl.client.auth", listener.to_lowercase());
        let client_auth =
            if has_sasl && self.layers.get(&own_auth).is_none() { "none" } else { &self.ssl_client_auth };
        let value = |name: &str| match name {
            "ssl.keystore.location" => self.ssl_keystore_location.clone(),
            "ssl.keystore.password" => text(&self.ssl_keystore_password),
            "ssl.key.password" => text(&self.ssl_key_password),
            "ssl.keystore.key" => text(&self.ssl_keystore_key),
            "ssl.keystore.certificate.chain" => text(&self.ssl_keystore_certificate_chain),
            "ssl.truststore.location" => self.ssl_truststore_location.clone(),
            "ssl.truststore.password" => text(&self.ssl_truststore_password),
            "ssl.truststore.certificates" => text(&self.ssl_truststore_certificates),
            "ssl.client.auth" => Some(client_auth.to_owned()),
            "ssl.enabled.protocols" => Some(self.ssl_enabled_protocols.join(",")),
            "ssl.cipher.suites" => Some(self.ssl_cipher_suites.join(",")),
            "ssl.endpoint.identification.algorithm" => {
                Some(self.ssl_endpoint_identification_algorithm.clone())
            }
            _ => None,
        };
        TlsSettings::new(value).map_err(|error| ConfigError(format!("listener {listener}: {error}")))
    }

    /// Rules for the tokens of OAUTHBEARER.
    ///
    /// # Errors
    /// A class that klamm cannot run; a signed token whose audience or issuer would not be checked.
    pub fn token_rules(&self) -> Result<TokenRules, ConfigError> {
        let is_unsecured = match self.callback_class() {
            None | Some(UNSECURED_VALIDATOR) => true,
            Some(class) if TOKEN_VALIDATORS.contains(&class) => false,
            Some(class) => {
                return Err(ConfigError::value("sasl.server.callback.handler.class", class, reason::JAVA));
            }
        };

        let issuer = self.sasl_oauthbearer_expected_issuer.clone().filter(|issuer| !issuer.is_empty());
        let audiences = self.sasl_oauthbearer_expected_audience.clone();
        for (claim, is_checked) in [
            ("audience", !audiences.is_empty() || self.sasl_oauthbearer_allow_unverified_audience),
            ("issuer", issuer.is_some() || self.sasl_oauthbearer_allow_unverified_issuer),
        ] {
            if !is_unsecured && !is_checked {
                return Err(ConfigError(format!(
                    "tokens of any {claim} would be accepted: set sasl.oauthbearer.expected.{claim}, or \
                     sasl.oauthbearer.allow.unverified.{claim}=true"
                )));
            }
        }

        Ok(TokenRules {
            is_unsecured,
            audiences,
            issuer,
            subject_claim: self.sasl_oauthbearer_sub_claim_name.clone(),
            scope_claim: self.sasl_oauthbearer_scope_claim_name.clone(),
            clock_skew_ms: i64::from(self.sasl_oauthbearer_clock_skew_seconds) * 1_000,
        })
    }
}
