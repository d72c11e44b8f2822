//! `curl` for HTTP and HTTPS, with the options that scripts in Compose files use and curl's exit codes.

use std::fs;
use std::io::{self, Read as _, Write};
use std::time::Duration;

use reqwest::redirect::Policy;
use reqwest::{Method, RequestBuilder, Response, Url};

use super::{USAGE, block_on, fail, http, parse, seconds, until_output_closes};
use klamm_base::process::streams;
use klamm_client::failure::Failure;

const BAD_URL: i32 = 3;
const NO_CONNECTION: i32 = 7;
const HTTP_ERROR: i32 = 22;
const TIMED_OUT: i32 = 28;
const NO_RESPONSE: i32 = 52;
/// Statuses after which curl retries.
const TRANSIENT: [u16; 6] = [408, 429, 500, 502, 503, 504];
const STATUS_VARIABLES: [&str; 2] = ["%{http_code}", "%{response_code}"];

/// Part of curl: HTTP and HTTPS
#[derive(Debug, clap::Parser)]
#[command(name = "curl", args_override_self = true, version)]
struct Options {
    url: String,
    #[arg(short = 'X', long)]
    request: Option<String>,
    #[arg(short = 'H', long)]
    header: Vec<String>,
    /// Body, or @FILE without its line breaks
    #[arg(short, long, allow_hyphen_values = true)]
    data: Vec<String>,
    /// Body, or @FILE
    #[arg(long, allow_hyphen_values = true)]
    data_binary: Vec<String>,
    #[arg(long, allow_hyphen_values = true)]
    data_raw: Vec<String>,
    #[arg(long)]
    json: Option<String>,
    #[arg(short, long, value_name = "NAME:PASSWORD")]
    user: Option<String>,
    #[arg(short = 'I', long)]
    head: bool,
    #[arg(short, long)]
    include: bool,
    #[arg(short, long)]
    verbose: bool,
    #[arg(short, long)]
    fail: bool,
    #[arg(long)]
    fail_with_body: bool,
    #[arg(short, long)]
    silent: bool,
    #[arg(short = 'S', long)]
    show_error: bool,
    #[arg(short = 'L', long)]
    location: bool,
    /// Only for http://
    #[arg(short = 'k', long)]
    insecure: bool,
    #[arg(long, value_name = "FILE")]
    cacert: Option<String>,
    #[arg(short, long, value_name = "FILE")]
    output: Option<String>,
    /// Text to print at the end, with %{http_code}
    #[arg(short, long)]
    write_out: Option<String>,
    #[arg(short, long, value_parser = seconds)]
    max_time: Option<Duration>,
    #[arg(long, value_parser = seconds, default_value = "300")]
    connect_timeout: Duration,
    #[arg(long, default_value_t = 0)]
    retry: u32,
    #[arg(long, value_parser = seconds, default_value = "1")]
    retry_delay: Duration,
    #[arg(long)]
    retry_connrefused: bool,
    #[arg(long)]
    retry_all_errors: bool,
}

pub(crate) fn run(words: &[String]) -> Result<(), Failure> {
    let options: Options = parse(words)?;
    let text =
        if options.url.contains("://") { options.url.clone() } else { format!("http://{}", options.url) };
    let url = Url::parse(&text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    let url =
        url.ok_or_else(|| fail(BAD_URL, "curl: (3) expected an http or https URL; nc -z checks a port"))?;

    if options.insecure && url.scheme() == "https" {
        return Err(fail(
            USAGE,
            "curl: this image's curl always verifies certificates: replace -k by --cacert FILE",
        ));
    }
    if options.written_out(0).contains("%{") {
        return Err(fail(USAGE, "curl: this image's curl has only %{http_code} for --write-out"));
    }

    block_on(async {
        let (status, outcome) = match options.send(&url).await? {
            Ok(response) => (response.status().as_u16(), options.print(response).await?),
            Err(error) => (0, Err(describe(&error))),
        };

        let mut output = streams::stdout();
        write!(output, "{}", options.written_out(status))?;
        output.flush()?;
        match outcome {
            Ok(()) => Ok(()),
            Err((code, _)) if options.silent && !options.show_error => Err(Failure::Reported(code)),
            Err((code, text)) => Err(fail(code, &format!("curl: ({code}) {text}"))),
        }
    })
}

/// Exit code and message of an error.
fn describe(error: &reqwest::Error) -> (i32, String) {
    match error {
        _ if error.is_timeout() => (TIMED_OUT, "Operation timed out".to_owned()),
        _ if error.is_connect() => (NO_CONNECTION, format!("Failed to connect: {}", http::cause(error))),
        _ => (NO_RESPONSE, http::cause(error)),
    }
}

/// Returns a text, or the content of `@FILE` or `@-`.
fn content(argument: &str) -> io::Result<Vec<u8>> {
    match argument.strip_prefix('@') {
        None => Ok(argument.into()),
        Some("-") => {
            let mut bytes = Vec::new();
            io::stdin().read_to_end(&mut bytes).map(|_| bytes)
        }
        Some(path) => {
            fs::read(path).map_err(|error| io::Error::other(format!("curl: cannot read {path}: {error}")))
        }
    }
}

impl Options {
    fn written_out(&self, status: u16) -> String {
        let text = self.write_out.as_deref().unwrap_or_default().replace("\\n", "\n");
        STATUS_VARIABLES.iter().fold(text, |text, variable| text.replace(variable, &format!("{status:03}")))
    }

    fn body(&self) -> io::Result<Option<Vec<u8>>> {
        let mut parts = Vec::new();
        for argument in &self.data {
            let mut bytes = content(argument)?;
            bytes.retain(|byte| !argument.starts_with('@') || !b"\r\n".contains(byte));
            parts.push(bytes);
        }
        for argument in self.data_binary.iter().chain(&self.json) {
            parts.push(content(argument)?);
        }
        parts.extend(self.data_raw.iter().map(|text| text.clone().into_bytes()));
        Ok((!parts.is_empty()).then(|| parts.join(&b'&')))
    }

    fn request(&self, url: &Url, body: Option<&Vec<u8>>) -> Result<RequestBuilder, Failure> {
        let client = http::builder(self.cacert.as_deref())?
            .redirect(if self.location { Policy::limited(50) } else { Policy::none() })
            .connect_timeout(self.connect_timeout)
            .user_agent("curl (klamm)")
            .build()
            .map_err(|error| Failure::Failed(http::cause(&error)))?;

        let default = if self.head { "HEAD" } else { body.map_or("GET", |_| "POST") };
        let method = Method::from_bytes(self.request.as_deref().unwrap_or(default).as_bytes());
        let mut request =
            client.request(method.map_err(|_| fail(USAGE, "curl: invalid method"))?, url.clone());

        let headers: Vec<_> = self.header.iter().filter_map(|header| header.split_once(':')).collect();
        if let Some(body) = body {
            if headers.iter().all(|(name, _)| !name.trim().eq_ignore_ascii_case("content-type")) {
                let kind = if self.json.is_some() {
                    "application/json"
                } else {
                    "application/x-www-form-urlencoded"
                };
                request = request.header("content-type", kind);
            }
            request = request.body(body.clone());
        }
        for (name, value) in headers {
            request = request.header(name.trim(), value.trim());
        }

        if let Some(user) = &self.user {
            let (name, password) = user.split_once(':').unwrap_or((user, ""));
            request = request.basic_auth(name, Some(password));
        }
        if let Some(time) = self.max_time
            && !time.is_zero()
        {
            request = request.timeout(time);
        }
        Ok(request)
    }

    async fn send(&self, url: &Url) -> Result<reqwest::Result<Response>, Failure> {
        let body = self.body()?;
        let mut retries = self.retry;
        loop {
            let outcome = self.request(url, body.as_ref())?.send().await;
            let is_transient = match &outcome {
                Ok(response) => {
                    let status = response.status().as_u16();
                    TRANSIENT.contains(&status) || self.retry_all_errors && self.fail && status >= 400
                }
                Err(error) => {
                    self.retry_all_errors
                        || error.is_timeout()
                        || self.retry_connrefused && error.is_connect()
                }
            };

            if retries == 0 || !is_transient {
                return Ok(outcome);
            }
            retries -= 1;
            tokio::time::sleep(self.retry_delay).await;
        }
    }

    async fn print(&self, mut response: Response) -> Result<Result<(), (i32, String)>, Failure> {
        let status = response.status();
        let mut head = vec![format!("{:?} {status}", response.version())];
        for (name, value) in response.headers() {
            head.push(format!("{name}: {}", String::from_utf8_lossy(value.as_bytes())));
        }
        if self.verbose {
            writeln!(streams::stderr(), "< {}", head.join("\n< "))?;
        }

        let is_error = status.as_u16() >= 400;
        let error = (HTTP_ERROR, format!("The requested URL returned error: {}", status.as_u16()));
        if is_error && self.fail {
            return Ok(Err(error));
        }

        let mut output: Box<dyn Write> = match self.output.as_deref() {
            None | Some("-") => Box::new(io::stdout()),
            Some(path) => Box::new(fs::File::create(path)?),
        };
        let mut outcome = if is_error && self.fail_with_body { Err(error) } else { Ok(()) };
        let copy = async {
            if self.include || self.head {
                write!(output, "{}\r\n\r\n", head.join("\r\n"))?;
            }
            while let Some(chunk) = response.chunk().await.transpose() {
                match chunk {
                    Ok(chunk) => output.write_all(&chunk)?,
                    Err(error) => {
                        outcome = Err(describe(&error));
                        break;
                    }
                }
            }
            Ok(())
        };

        until_output_closes(copy.await)?;
        Ok(outcome)
    }
}
