//! Client that gets tickets from a KDC and shows them to services. Here are the messages; `client::kerberos` sends them.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use picky_asn1::wrapper::{Asn1SequenceOf, IntegerAsn1, OctetStringAsn1, Optional};
use picky_krb::constants::gss_api::{AP_REP_TOKEN_ID, AP_REQ_TOKEN_ID};
use picky_krb::data_types::{
    Authenticator, AuthenticatorInner, Checksum, EncApRepPart, PaData, PaEncTsEnc, Ticket as EncodedTicket,
};
use picky_krb::gss_api::KrbMessage;
use picky_krb::messages::{
    ApRep, ApReq, ApReqInner, AsRep, AsReq, EncAsRepPart, EncKdcRepPart, EncTgsRepPart, KdcRep, KdcReq,
    KdcReqBody, KrbError, TgsRep, TgsReq,
};

use super::acceptor::{GSS_CHECKSUM, MUTUAL, framed};
use super::encoding::{
    decrypted, encoded_key, encrypted, flags, integer, key, name, number, principal, text, time, time_ms,
};
use super::encryption::{Encryption, KerberosKey};
use super::name::KerberosName;
use super::{KerberosSession, SKEW_MS, usage};

/// Flag that requests signed messages (RFC 4121, section 4.1.1).
const INTEGRITY: u32 = 32;
/// Lifetime that is asked for. KDCs shorten it to theirs.
const LIFETIME_MS: i64 = 24 * 3_600_000;
/// Texts for what should not happen with valid names and keys.
const UNWRITABLE: &str = "the names of principals have to be ASCII";
const UNREADABLE: &str = "the KDC's response is unreadable";

/// Ticket for a service, with the key that proves whose it is.
#[derive(Clone)]
pub struct Ticket {
    encoded: EncodedTicket,
    key: KerberosKey,
    client: KerberosName,
    ends_ms: i64,
    /// Types to request for further tickets.
    encryptions: Vec<Encryption>,
    /// Supplies the microseconds of authenticators: two with the same time are refused as a replay.
    uses: Arc<AtomicI64>,
}

/// Request to a KDC that waits for its response.
pub struct PendingKdcRequest {
    pub message: Vec<u8>,
    client: KerberosName,
    service: KerberosName,
    nonce: i64,
}

impl Ticket {
    /// Limits the encryption types that [`Self::ask`] requests.
    #[must_use]
    pub fn requesting(self, encryptions: Vec<Encryption>) -> Self {
        Self { encryptions, ..self }
    }

    /// True if the ticket can still be shown.
    #[must_use]
    pub fn is_valid(&self, now_ms: i64) -> bool {
        now_ms < self.ends_ms - SKEW_MS / 5
    }

    /// Asks for the ticket with which a client gets all others. The keys are those of the client.
    ///
    /// # Errors
    /// A name that no message can carry.
    pub fn ask_first(
        client: &KerberosName,
        keys: &[KerberosKey],
        now_ms: i64,
    ) -> Result<PendingKdcRequest, String> {
        let service = KerberosName::of_tickets(&client.realm);
        let body = body(Some(client), &service, keys.iter().map(|key| key.encryption), now_ms);
        let (body, nonce) = body.ok_or(UNWRITABLE)?;
        let proofs = proof_of_time(keys, now_ms).ok_or(UNWRITABLE)?;
        let request = AsReq::from(request(10, proofs, body));
        let message = picky_asn1_der::to_vec(&request).map_err(|error| error.to_string())?;
        Ok(PendingKdcRequest { message, client: client.clone(), service, nonce })
    }

    /// Asks for the ticket of a service, by the first ticket.
    ///
    /// # Errors
    /// A name that no message can carry.
    pub fn ask(&self, service: &KerberosName, now_ms: i64) -> Result<PendingKdcRequest, String> {
        let build_request = || {
            let (body, nonce) = body(None, service, self.encryptions.iter().copied(), now_ms)?;
            let checksum =
                self.key.checksum(usage::REQUEST_CHECKSUM, &picky_asn1_der::to_vec(&body).ok()?)?;
            let checksum = checksum_of(self.key.encryption.checksum_code(), checksum);
            let proof =
                self.application_request(usage::REQUEST_AUTHENTICATOR, checksum, None, &[], now_ms)?;
            let proof = PaData {
                padata_type: integer(1).into(),
                padata_data: OctetStringAsn1(picky_asn1_der::to_vec(&proof).ok()?).into(),
            };
            let message = picky_asn1_der::to_vec(&TgsReq::from(request(12, vec![proof], body))).ok()?;
            Some(PendingKdcRequest { message, client: self.client.clone(), service: service.clone(), nonce })
        };
        build_request().ok_or_else(|| UNWRITABLE.to_owned())
    }

    /// Message that shows the ticket to its service.
    fn application_request(
        &self,
        usage: i32,
        checksum: Checksum,
        own: Option<(&KerberosKey, i64)>,
        options: &[usize],
        now_ms: i64,
    ) -> Option<ApReq> {
        let authenticator = Authenticator::from(AuthenticatorInner {
            authenticator_vno: integer(5).into(),
            crealm: text(&self.client.realm)?.into(),
            cname: principal(&self.client)?.into(),
            cksum: Optional::from(Some(checksum.into())),
            cusec: integer(
                now_ms.rem_euclid(1_000) * 1_000 + self.uses.fetch_add(1, Ordering::Relaxed) % 1_000,
            )
            .into(),
            ctime: time(now_ms)?.into(),
            subkey: Optional::from(own.map(|(key, _)| encoded_key(key).into())),
            seq_number: Optional::from(own.map(|(_, sequence)| integer(sequence).into())),
            authorization_data: Optional::from(None),
        });
        Some(ApReq::from(ApReqInner {
            pvno: integer(5).into(),
            msg_type: integer(14).into(),
            ap_options: flags(options).into(),
            ticket: self.encoded.clone().into(),
            authenticator: encrypted(&self.key, usage, &authenticator)?.into(),
        }))
    }
}

/// Proof that the client has its key: the time, encrypted.
fn proof_of_time(keys: &[KerberosKey], now_ms: i64) -> Option<Vec<PaData>> {
    let now = PaEncTsEnc {
        patimestamp: time(now_ms)?.into(),
        pausec: Optional::from(Some(integer(now_ms.rem_euclid(1_000) * 1_000).into())),
    };
    let proof = encrypted(keys.first()?, usage::TIMESTAMP, &now)?;
    let data = OctetStringAsn1(picky_asn1_der::to_vec(&proof).ok()?);
    Some(vec![PaData { padata_type: integer(2).into(), padata_data: data.into() }])
}

fn checksum_of(code: i64, bytes: Vec<u8>) -> Checksum {
    Checksum { cksumtype: integer(code).into(), checksum: OctetStringAsn1(bytes).into() }
}

fn request(kind: i64, proofs: Vec<PaData>, body: KdcReqBody) -> KdcReq {
    KdcReq {
        pvno: integer(5).into(),
        msg_type: integer(kind).into(),
        padata: Optional::from(Some(Asn1SequenceOf::from(proofs).into())),
        req_body: body.into(),
    }
}

/// Body of a request, with the number that its response repeats.
fn body(
    client: Option<&KerberosName>,
    service: &KerberosName,
    encryptions: impl IntoIterator<Item = Encryption>,
    now_ms: i64,
) -> Option<(KdcReqBody, i64)> {
    let nonce = i64::from(rand::random::<u32>() >> 1);
    let codes: Vec<IntegerAsn1> =
        encryptions.into_iter().map(|encryption| integer(encryption.code())).collect();
    let client = match client {
        None => None,
        Some(client) => Some(principal(client)?.into()),
    };
    let body = KdcReqBody {
        kdc_options: flags(&[]).into(),
        cname: Optional::from(client),
        realm: text(&service.realm)?.into(),
        sname: Optional::from(Some(principal(service)?.into())),
        from: Optional::from(None),
        till: time(now_ms.saturating_add(LIFETIME_MS))?.into(),
        rtime: Optional::from(None),
        nonce: integer(nonce).into(),
        etype: Asn1SequenceOf::from(codes).into(),
        addresses: Optional::from(None),
        enc_authorization_data: Optional::from(None),
        additional_tickets: Optional::from(None),
    };
    Some((body, nonce))
}

impl PendingKdcRequest {
    /// Reads the response to a request for the first ticket. The keys are those of the client.
    ///
    /// # Errors
    /// The reason of the KDC, or a response that is not its own.
    pub fn first_ticket(self, response: &[u8], keys: &[KerberosKey]) -> Result<Ticket, String> {
        let Ok(reply) = picky_asn1_der::from_bytes::<AsRep>(response) else {
            return Err(self.refusal(response));
        };
        let reply = reply.0;

        let encrypted = &reply.enc_part.0;
        let secret = match decrypted::<EncAsRepPart>(keys, usage::FIRST_REPLY, encrypted) {
            Some(secret) => Some(secret.0),
            // Some KDCs use the tag of other replies.
            None => decrypted::<EncTgsRepPart>(keys, usage::FIRST_REPLY, encrypted).map(|secret| secret.0),
        };
        self.ticket(reply, secret)
    }

    /// Reads the response to a request by the first ticket.
    ///
    /// # Errors
    /// The reason of the KDC, or a response that is not its own.
    pub fn next_ticket(self, response: &[u8], first: &Ticket) -> Result<Ticket, String> {
        let Ok(reply) = picky_asn1_der::from_bytes::<TgsRep>(response) else {
            return Err(self.refusal(response));
        };
        let secret = decrypted::<EncTgsRepPart>([&first.key], usage::REPLY, &reply.0.enc_part.0);
        self.ticket(reply.0, secret.map(|secret| secret.0))
    }

    fn ticket(self, reply: KdcRep, secret: Option<EncKdcRepPart>) -> Result<Ticket, String> {
        let secret = secret.ok_or("the KDC's response is not encrypted with the key of the keytab")?;
        if number(&secret.nonce.0) != Some(self.nonce) {
            return Err("the KDC's response is for another request".to_owned());
        }
        let service = name(&secret.sname.0, &secret.srealm.0);
        if service != self.service {
            return Err(format!("the KDC gave a ticket for {service} instead of {}", self.service));
        }
        let ends_ms = time_ms(&secret.end_time.0).ok_or(UNREADABLE)?;
        let key = key(&secret.key.0).ok_or("the KDC's ticket has an old encryption type")?;
        Ok(Ticket {
            encoded: reply.ticket.0,
            key,
            client: self.client,
            ends_ms,
            encryptions: Encryption::ALL.to_vec(),
            uses: Arc::default(),
        })
    }

    /// Reason of the KDC for a refusal.
    fn refusal(&self, response: &[u8]) -> String {
        let Ok(error) = picky_asn1_der::from_bytes::<KrbError>(response) else {
            return UNREADABLE.to_owned();
        };
        match error.0.error_code.0 {
            6 => format!("the KDC does not know the client {}", self.client),
            7 => format!("the KDC does not know the service {}", self.service),
            14 => "the KDC and the keytab have no encryption type in common".to_owned(),
            18 => format!("{} is locked or expired", self.client),
            24 | 31 => format!("the KDC has another key for {}: export the keytab again", self.client),
            37 => "the clocks of this machine and of the KDC differ by more than five minutes".to_owned(),
            68 => format!("{} is in another realm", self.service),
            code => format!("the KDC returned error {code} of RFC 4120"),
        }
    }
}

/// Login at a service, before its response.
pub struct PendingServiceLogin {
    ticket: Ticket,
    own_key: KerberosKey,
    sequence: i64,
}

impl PendingServiceLogin {
    /// Shows a ticket. Returns the first message to the service.
    ///
    /// # Errors
    /// A name that no message can carry.
    pub fn begin(ticket: Ticket, now_ms: i64) -> Result<(Self, Vec<u8>), String> {
        const MUTUAL_REQUIRED: usize = 2;
        let own_key = KerberosKey::random(ticket.key.encryption);
        let sequence = i64::from(rand::random::<u32>() >> 2);
        // No channel bindings.
        let checksum = [&16_u32.to_le_bytes()[..], &[0; 16], &(MUTUAL | INTEGRITY).to_le_bytes()].concat();
        let own = Some((&own_key, sequence));
        let message = ticket
            .application_request(
                usage::AUTHENTICATOR,
                checksum_of(GSS_CHECKSUM, checksum),
                own,
                &[MUTUAL_REQUIRED],
                now_ms,
            )
            .and_then(|request| framed(AP_REQ_TOKEN_ID, request));
        Ok((Self { own_key, sequence, ticket }, message.ok_or(UNWRITABLE)?))
    }

    /// Checks that the service has read the ticket.
    ///
    /// # Errors
    /// A response that only another service can have given.
    pub fn finish(self, response: &[u8]) -> Result<KerberosSession, &'static str> {
        const UNPROVEN: &str = "the other side did not prove that it is the service of the ticket";
        let response = KrbMessage::<ApRep>::decode_application_krb_message(response).map_err(|_| UNPROVEN)?.0;
        let part = (response.krb5_token_id == AP_REP_TOKEN_ID).then_some(&response.krb_msg.0.enc_part.0);
        let proof =
            part.and_then(|part| decrypted::<EncApRepPart>([&self.ticket.key], usage::ACCEPTANCE, part));
        let chosen =
            proof.ok_or(UNPROVEN)?.0.subkey.0.map(|chosen| key(&chosen.0).ok_or(UNPROVEN)).transpose()?;
        Ok(KerberosSession {
            has_acceptor_key: chosen.is_some(),
            key: chosen.unwrap_or(self.own_key),
            is_initiator: true,
            sequence: self.sequence.unsigned_abs(),
        })
    }
}

#[cfg(test)]
impl Ticket {
    pub(super) fn key(&self) -> &KerberosKey {
        &self.key
    }
}
