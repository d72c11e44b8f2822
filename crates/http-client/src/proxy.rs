//! Choice of the proxy for a URL: by Java's system properties, or else by the environment variables that curl reads.

use std::net::IpAddr;

use hyper_util::client::proxy::matcher::Matcher;
use reqwest::Url;

use klamm_base::text::matches_wildcard;
use klamm_config::java_options::JavaOptions;

/// Proxies for https and http. The default is none.
#[derive(Default)]
pub struct Proxies {
    https: Option<ProxyRule>,
    http: Option<ProxyRule>,
}

struct ProxyRule {
    /// Property or variable that names the proxy.
    source: String,
    address: String,
    exceptions: Exceptions,
}

/// Hosts that are reached directly.
enum Exceptions {
    /// Value of `http.nonProxyHosts`. Loopback hosts count too, unless it is empty.
    Java(Option<String>),
    /// Value of `NO_PROXY`. Loopback hosts count too.
    Environment(String),
}

impl Proxies {
    /// Reads the system properties, and the environment variables that `variable` looks up.
    pub fn new(java: &JavaOptions, variable: impl Fn(&str) -> Option<String>) -> Self {
        let first = |names: &[String]| {
            let spellings = names.iter().flat_map(|name| [name.to_uppercase(), name.clone()]);
            let mut values = spellings.filter_map(|name| variable(&name).map(|value| (name, value)));
            values.find(|(_, value)| !value.is_empty())
        };
        let rule = |scheme: &str, default_port: &str| {
            let source = format!("{scheme}.proxyHost");
            if let Some(host) = java.value(&source).filter(|host| !host.is_empty()) {
                let port = java.value(&format!("{scheme}.proxyPort")).unwrap_or(default_port);
                let is_ipv6 = host.parse::<std::net::Ipv6Addr>().is_ok();
                let address = if is_ipv6 { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
                let exceptions = Exceptions::Java(java.value("http.nonProxyHosts").map(str::to_owned));
                return Some(ProxyRule { source, address, exceptions });
            }
            let (source, address) = first(&[format!("{scheme}_proxy"), "all_proxy".to_owned()])?;
            let exceptions = first(&["no_proxy".to_owned()]).map(|(_, hosts)| hosts).unwrap_or_default();
            Some(ProxyRule { source, address, exceptions: Exceptions::Environment(exceptions) })
        };
        Self { https: rule("https", "443"), http: rule("http", "80") }
    }

    /// Proxy for a URL; `None` for a direct connection.
    ///
    /// # Errors
    /// The proxy for this URL is not one that klamm can use.
    pub fn select(&self, url: &Url) -> Result<Option<Url>, String> {
        let rule = if url.scheme() == "https" { &self.https } else { &self.http };
        let Some(ProxyRule { source, address, .. }) =
            rule.as_ref().filter(|rule| !rule.exceptions.contain(url))
        else {
            return Ok(None);
        };
        let scheme = if address.contains("://") { "" } else { "http://" };
        let proxy = Url::parse(&format!("{scheme}{address}")).ok();
        // The address may contain a password, so it is not shown.
        let invalid = || format!("{source} does not name an HTTP proxy: correct or remove it");
        proxy.filter(|proxy| ["http", "https"].contains(&proxy.scheme())).map(Some).ok_or_else(invalid)
    }
}

impl Exceptions {
    fn contain(&self, url: &Url) -> bool {
        let host = url.host_str().unwrap_or_default();
        let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
        let is_loopback = host == "localhost"
            || address.is_ok_and(|address| address.is_loopback() || address.is_unspecified());
        match self {
            Self::Java(None) => is_loopback,
            Self::Java(Some(patterns)) => {
                is_loopback && !patterns.is_empty()
                    || patterns.to_lowercase().split('|').any(|pattern| matches(pattern.trim(), host))
            }
            Self::Environment(hosts) => {
                // Only the matcher's verdict is used, not its proxy.
                let matcher = Matcher::builder().all("http://localhost").no(hosts.clone()).build_lossy();
                is_loopback
                    || hosts.trim() == "*"
                    || url.as_str().parse().is_ok_and(|uri| matcher.intercept(&uri).is_none())
            }
        }
    }
}

/// As in Java, `*` is a wildcard only at the start and the end of a pattern.
fn matches(pattern: &str, host: &str) -> bool {
    !pattern.trim_matches('*').contains('*') && matches_wildcard(pattern, host)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(variables: &[(&str, &str)], url: &str) -> Result<String, String> {
        let variable = |name: &str| {
            variables.iter().find(|(other, _)| *other == name).map(|(_, value)| (*value).to_owned())
        };
        let proxy =
            Proxies::new(&JavaOptions::read(variable), variable).select(&url.parse().expect("a URL"))?;
        Ok(proxy.map_or_else(|| "direct".to_owned(), String::from))
    }

    #[test]
    fn environment_variables_choose_the_proxy() {
        let variables = [("https_proxy", "u:p@proxy.test:3128"), ("NO_PROXY", ".inside.test,192.0.2.0/24")];
        for (url, expected) in [
            ("https://id.test/keys", "http://u:p@proxy.test:3128/"),
            ("http://id.test/keys", "direct"),
            ("https://id.inside.test", "direct"),
            ("https://192.0.2.7", "direct"),
            ("https://localhost:8443", "direct"),
            ("https://127.0.0.2", "direct"),
            ("https://[::1]", "direct"),
        ] {
            assert_eq!(select(&variables, url).as_deref(), Ok(expected), "{url}");
        }
    }

    #[test]
    fn java_properties_take_precedence() {
        let options =
            "-Dhttps.proxyHost=java.test -Dhttps.proxyPort=8080 -Dhttp.nonProxyHosts=*.Inside.test|192.0.*";
        let variables = [("KAFKA_OPTS", options), ("ALL_PROXY", "http://other.test")];
        for (url, expected) in [
            ("https://id.test", "http://java.test:8080/"),
            ("http://id.test", "http://other.test/"),
            ("https://id.inside.test", "direct"),
            ("https://192.0.2.7", "direct"),
            ("https://localhost", "direct"),
        ] {
            assert_eq!(select(&variables, url).as_deref(), Ok(expected), "{url}");
        }
    }

    #[test]
    fn a_java_pattern_has_wildcards_only_at_its_ends() {
        let patterns = ["*.inside.*", "id.*.test", "i?.inside.test"];
        assert_eq!(patterns.map(|pattern| matches(pattern, "id.inside.test")), [true, false, false]);
    }

    #[test]
    fn an_unusable_proxy_is_an_error_only_where_it_applies() {
        let variables = [("ALL_PROXY", "socks5://u:secret@proxy.test")];
        let error = "ALL_PROXY does not name an HTTP proxy: correct or remove it";
        assert_eq!(select(&variables, "https://id.test"), Err(error.to_owned()));
        assert_eq!(select(&variables, "http://localhost").as_deref(), Ok("direct"));
    }
}
