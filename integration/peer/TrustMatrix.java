// Generates truststores and certificate chains in the directory args[0], and prints JSSE's decision for each pair:
//   CHECK <tab> TRUSTSTORE <tab> CHAIN <tab> principal of the chain, or "refused"
// CHECK is "client" or "server" for the trust manager alone, or a host name for a handshake with that server.
// Certificates are encoded here, as the JDK has no public API for that and tools refuse to make the wrong ones.

import static java.nio.charset.StandardCharsets.*;

import java.io.*;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.security.*;
import java.security.cert.*;
import java.security.spec.*;
import java.time.*;
import java.time.format.DateTimeFormatter;
import java.util.*;
import javax.net.ssl.*;
import javax.security.auth.x500.X500Principal;

public class TrustMatrix {
    static final char[] PASSWORD = "secret".toCharArray();
    static final String CLIENT_AUTH = "1.3.6.1.5.5.7.3.2", SERVER_AUTH = "1.3.6.1.5.5.7.3.1";
    static final KeyPair LEAF_KEY = key("secp256r1");
    static final Map<String, Cert[]> chains = new LinkedHashMap<>();
    static final Map<String, KeyStore> stores = new LinkedHashMap<>();
    static final PrintStream out = new PrintStream(System.out, true, UTF_8);
    static Path directory;
    static int serial;

    public static void main(String[] args) throws Exception {
        directory = Path.of(args[0]);
        Cert root = ca("root", null);
        endEntities(root);
        Cert intermediate = intermediates(root);
        nameConstraints(root);
        subjects(root);
        truststores(root, intermediate);
        for (var store : stores.entrySet()) {
            var manager = (X509TrustManager) trust(store.getValue())[0];
            for (var chain : chains.entrySet()) {
                var presented = x509(chain.getValue());
                report("client", store.getKey(), chain.getKey(), () -> manager.checkClientTrusted(presented, "UNKNOWN"));
                report("server", store.getKey(), chain.getKey(), () -> manager.checkServerTrusted(presented, "UNKNOWN"));
            }
        }
        hostNames(root);
    }

    static void endEntities(Cert root) throws Exception {
        chain("plain", leaf(root));
        chain("with-root", leaf(root), root);
        chain("version-1", leaf(root).version1());
        chain("marked-as-ca", leaf(root, constraints(true, -1)));
        chain("client-usage", leaf(root, usages(CLIENT_AUTH)));
        chain("server-usage", leaf(root, usages(SERVER_AUTH)));
        chain("any-usage", leaf(root, usages("2.5.29.37.0")));
        chain("mail-usage", leaf(root, usages("1.3.6.1.5.5.7.3.4")));
        chain("for-signatures", leaf(root, keyUsage(0x80)));
        chain("not-for-signatures", leaf(root, keyUsage(0x20)));
        chain("netscape-client", leaf(root, extension("2.16.840.1.113730.1.1", false, bits(0x80))));
        chain("expired", leaf(root).valid(-20, -10));
        chain("not-yet-valid", leaf(root).valid(10, 20));
        chain("unknown-extension", leaf(root, extension("1.2.3.4", false, der(5))));
        chain("unknown-critical-extension", leaf(root, extension("1.2.3.4", true, der(5))));
        chain("critical-policy", leaf(root, extension("2.5.29.32", true, seq(seq(oid("1.2.3"))))));
        byte[] notice = seq(seq(oid("1.3.6.1.5.5.7.2.1"), text(0x16, "https://example.com")));
        chain("critical-policy-qualifier", leaf(root, extension("2.5.29.32", true, seq(seq(oid("1.2.3"), notice)))));
        chain("other-key-identifier", leaf(root, extension("2.5.29.35", false, seq(der(0x80, new byte[] {1})))));
        chain("issuer-in-other-case", leaf(new Cert(commonName(0x0c, "ROOT".getBytes(UTF_8)), null).key(root.key)));
        chain("sha1", leaf(root).signed("SHA1withECDSA"));
        chain("sha512", leaf(root).signed("SHA512withECDSA"));
        for (String kind : List.of("secp384r1", "secp521r1", "RSA2048", "Ed25519")) chain("key-" + kind, leaf(root).key(key(kind)));
    }

    static Cert intermediates(Cert root) throws Exception {
        Cert first = ca("first", root), second = ca("second", first), foreign = ca("foreign", null);
        chain("intermediate", leaf(first), first);
        chain("intermediate-and-version-1", leaf(first).version1(), first);
        chain("intermediate-missing", leaf(first));
        chain("two-intermediates", leaf(second), second, first, root);
        chain("unordered", leaf(second), root, first, second);
        chain("with-stranger", leaf(first), foreign, first);
        chain("foreign", leaf(foreign), foreign);
        chain("cross-signed", leaf(foreign), ca("foreign", root).key(foreign.key));
        chain("root-signed-by-foreign", leaf(root), ca("root", foreign).key(root.key).valid(-20, -10));
        below("intermediate-expired", ca("i", root).valid(-20, -10));
        below("intermediate-version-1", ca("i", root).version1());
        below("intermediate-no-ca", issuer("i", root, constraints(false, -1)));
        below("intermediate-unmarked", issuer("i", root, keyUsage(0x04)));
        below("intermediate-not-for-certificates", ca("i", root, keyUsage(0x80)));
        below("intermediate-server-usage", ca("i", root, usages(SERVER_AUTH)));
        below("intermediate-critical-extension", ca("i", root, extension("1.2.3.4", true, der(5))));
        below("intermediate-forged", ca("i", ca("root", null)));
        Cert strict = ca("i", root, extension("2.5.29.36", true, seq(der(0x80, new byte[] {0}))), policy());
        chain("explicit-policy", leaf(strict, policy()), strict);
        chain("explicit-policy-missing", leaf(strict), strict);
        Cert last = issuer("last", root, constraints(true, 0)), beyond = ca("beyond", last), renewed = ca("last", last);
        below("path-length-kept", last);
        chain("path-length-exceeded", leaf(beyond), beyond, last);
        chain("path-length-self-issued", leaf(renewed), renewed, last);
        return first;
    }

    static void nameConstraints(Cert root) throws Exception {
        byte[] network = der(0x87, new byte[] {10, 0, 0, 0, -1, 0, 0, 0}), company = der(0xa4, name("O=Example"));
        Cert hosts = ca("hosts", root, subtrees(0xa0, dns("example.com"), network, text(0x81, "example.com")));
        Cert others = ca("others", root, subtrees(0xa1, dns("secret.example.com")));
        Cert names = ca("names", root, subtrees(0xa0, company));
        chain("permitted-host", leaf(hosts, alternatives(dns("a.EXAMPLE.com"), ip(10, 1, 2, 3))), hosts);
        chain("unpermitted-host", leaf(hosts, alternatives(dns("example.com"), dns("badexample.com"))), hosts);
        chain("unpermitted-address", leaf(hosts, alternatives(dns("example.com"), ip(11, 1, 2, 3))), hosts);
        chain("permitted-mail", leaf(hosts, alternatives(dns("example.com"), text(0x81, "a@example.com"))), hosts);
        chain("unpermitted-mail", leaf(hosts, alternatives(dns("example.com"), text(0x81, "a@example.org"))), hosts);
        chain("permitted-common-name", new Cert(name("CN=a.example.com"), hosts), hosts);
        chain("unpermitted-common-name", new Cert(name("CN=a.example.org"), hosts), hosts);
        chain("unexcluded-host", leaf(others, alternatives(dns("a.example.com"))), others);
        chain("excluded-host", leaf(others, alternatives(dns("a.secret.example.com"))), others);
        chain("wildcard-over-excluded-host", leaf(others, alternatives(dns("*.example.com"))), others);
        chain("permitted-subject", new Cert(name("CN=a,O=example"), names), names);
        chain("unpermitted-subject", new Cert(name("CN=a,O=Other"), names), names);
    }

    static void subjects(Cert root) throws Exception {
        chain("subject-escapes", new Cert(commonName(0x0c, "  #a=b,c+d<e>f;g\"h\\i#\0 \u00fc  ".getBytes(UTF_8)), root));
        chain("subject-utf16", new Cert(commonName(0x1e, "J\u00f6rg".getBytes(UTF_16BE)), root));
        chain("subject-latin1", new Cert(commonName(0x14, "J\u00f6rg".getBytes(ISO_8859_1)), root));
        chain("subject-numeric", new Cert(commonName(0x12, "17".getBytes(UTF_8)), root));
        chain("subject-parts", new Cert(name("CN=a+UID=7,EMAILADDRESS=a@example.com,SERIALNUMBER=1,DC=example,C=DE"), root));
    }

    static void truststores(Cert root, Cert intermediate) throws Exception {
        store("root.jks", root);
        store("root.p12", root);
        store("intermediate.pem", intermediate);
        Cert impostor = ca("root", null);
        chain("impostor", leaf(impostor));
        store("impostor.pem", impostor);
        store("impostor-and-root.pem", impostor, root);

        // Each of these is trusted, is presented itself, and issues a certificate.
        var odd = new LinkedHashMap<String, Cert>();
        odd.put("self-signed", issuer("a", null, constraints(false, -1)));
        odd.put("self-signed-unmarked", issuer("b", null, alternatives(dns("b"))));
        odd.put("self-signed-ca", ca("c", null));
        odd.put("self-signed-version-1", issuer("d", null).version1());
        odd.put("self-signed-expired", ca("e", null).valid(-20, -10));
        odd.put("self-signed-not-for-certificates", ca("f", null, keyUsage(0x80), usages("1.3.6.1.5.5.7.3.4")));
        odd.put("issued", issuer("g", root, constraints(false, -1)));
        odd.put("issued-version-1", issuer("h", root).version1());
        odd.put("constrained-root", ca("j", null, subtrees(0xa0, dns("example.com"))));
        for (var entry : odd.entrySet()) {
            chain(entry.getKey(), entry.getValue());
            chain("by-" + entry.getKey(), leaf(entry.getValue(), alternatives(dns("example.org"))));
        }
        chain("within-constrained-root", leaf(odd.get("constrained-root"), alternatives(dns("example.com"))));
        Cert flat = issuer("flat", null, constraints(true, 0));
        below("beyond-path-length-of-root", ca("i", flat));
        odd.put("flat", flat);
        store("odd.jks", odd.values().toArray(Cert[]::new));

        var roots = new ArrayList<Cert>();
        String[][] algorithms = {
            {"secp384r1", "SHA384withECDSA", "SHA512withECDSA"}, {"secp521r1", "SHA256withECDSA", "SHA384withECDSA", "SHA512withECDSA"},
            {"RSA2048", "SHA256withRSA", "SHA512withRSA", "RSASSA-PSS", "MD5withRSA"}, {"RSA1024", "SHA256withRSA"}, {"Ed25519", "Ed25519"}};
        for (String[] row : algorithms) {
            Cert ca = ca(row[0], root).key(key(row[0]));
            roots.add(ca);
            for (int i = 1; i < row.length; i++) chain(row[0] + "-" + row[i], leaf(ca).signed(row[i]));
        }
        store("algorithms.pem", roots.toArray(Cert[]::new));

        // A keystore as truststore.
        Cert[] own = {chains.get("plain")[0], root};
        for (String file : List.of("keystore.jks", "keystore.p12")) {
            KeyStore store = empty(file);
            store.setKeyEntry("own", LEAF_KEY.getPrivate(), file.endsWith("jks") ? "other".toCharArray() : PASSWORD, x509(own));
            save(file, store);
        }
        store("keystore.pem", own);
        Files.writeString(directory.resolve("keystore.pem"), pem("PRIVATE KEY", LEAF_KEY.getPrivate().getEncoded()), StandardOpenOption.APPEND);
    }

    static void hostNames(Cert root) throws Exception {
        chains.clear();
        chain("host", leaf(root, alternatives(dns("other"), dns("Kafka-1.example.com"))));
        chain("wildcard", leaf(root, alternatives(dns("*.example.com"))));
        chain("partial-wildcard", leaf(root, alternatives(dns("kafka-*.example.com"))));
        chain("lone-wildcard", leaf(root, alternatives(dns("*"))));
        chain("address", leaf(root, alternatives(ip(127, 0, 0, 1), ip(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1))));
        chain("address-as-host", leaf(root, alternatives(dns("127.0.0.1"))));
        chain("underscore", leaf(root, alternatives(dns("kafka_1"))));
        chain("common-name", new Cert(name("CN=localhost"), root).version1());
        chain("common-name-wildcard", new Cert(name("CN=*.example.com"), root));
        chain("common-name-address", new Cert(name("CN=127.0.0.1"), root));
        chain("common-name-and-host", new Cert(name("CN=localhost"), root, alternatives(dns("other"))));
        chain("common-name-and-address", new Cert(name("CN=localhost"), root, alternatives(ip(127, 0, 0, 1))));
        chain("two-common-names", new Cert(name("CN=localhost,CN=kafka-1.example.com"), root));
        var hosts = List.of("localhost", "kafka-1.example.com", "b.example.com", "a.b.example.com", "example.com", "kafka_1", "127.0.0.1", "::1");
        for (var chain : chains.entrySet()) {
            KeyStore keys = empty("jks");
            keys.setKeyEntry("own", LEAF_KEY.getPrivate(), PASSWORD, x509(chain.getValue()));
            var factory = KeyManagerFactory.getInstance("SunX509");
            factory.init(keys, PASSWORD);
            var context = SSLContext.getInstance("TLSv1.3");
            context.init(factory.getKeyManagers(), trust(stores.get("root.jks")), null);
            for (String host : hosts) report(host, "root.jks", chain.getKey(), () -> handshake(context, host));
        }
    }

    interface Check {
        void run() throws Exception;
    }

    static void report(String check, String store, String chain, Check decision) throws Exception {
        String result = chains.get(chain)[0].x509().getSubjectX500Principal().getName();
        try {
            decision.run();
        } catch (CertificateException | SSLException refusal) {
            result = "refused";
        }
        out.println(String.join("\t", check, store, chain, result));
    }

    static TrustManager[] trust(KeyStore store) throws Exception {
        var factory = TrustManagerFactory.getInstance("PKIX");
        factory.init(store);
        return factory.getTrustManagers();
    }

    static void handshake(SSLContext context, String host) throws Exception {
        SSLEngine client = context.createSSLEngine(host, ++serial), server = context.createSSLEngine();
        client.setUseClientMode(true);
        server.setUseClientMode(false);
        SSLParameters parameters = client.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("https");
        client.setSSLParameters(parameters);
        client.beginHandshake();
        for (int round = 0; round < 20; round++) {
            transfer(client, server);
            transfer(server, client);
            if (client.getHandshakeStatus() == SSLEngineResult.HandshakeStatus.NOT_HANDSHAKING) return;
        }
        throw new IllegalStateException("the handshake does not end");
    }

    static void transfer(SSLEngine from, SSLEngine to) throws SSLException {
        ByteBuffer network = ByteBuffer.allocate(1 << 16);
        from.wrap(ByteBuffer.allocate(0), network);
        network.flip();
        while (network.hasRemaining() && to.unwrap(network, ByteBuffer.allocate(1 << 16)).bytesConsumed() > 0) {
            for (Runnable task; (task = to.getDelegatedTask()) != null; ) task.run();
        }
    }

    // Files.

    static void chain(String name, Cert... chain) throws Exception {
        chains.put(name, chain);
        Files.writeString(directory.resolve(name + ".chain"), pem("PRIVATE KEY", chain[0].key.getPrivate().getEncoded()) + pem(chain));
    }

    static void below(String name, Cert issuer) throws Exception {
        chain(name, leaf(issuer), issuer);
    }

    /** All certificates of a PEM file are trusted entries, as in Kafka's DefaultSslEngineFactory. */
    static void store(String file, Cert... trusted) throws Exception {
        KeyStore store = empty(file);
        for (Cert cert : trusted) store.setCertificateEntry("entry" + store.size(), cert.x509());
        save(file, store);
        if (file.endsWith("pem")) Files.writeString(directory.resolve(file), pem(trusted));
    }

    static KeyStore empty(String file) throws Exception {
        KeyStore store = KeyStore.getInstance(file.endsWith("p12") ? "PKCS12" : "JKS");
        store.load(null, null);
        return store;
    }

    static void save(String file, KeyStore store) throws Exception {
        stores.put(file, store);
        try (var stream = Files.newOutputStream(directory.resolve(file))) {
            store.store(stream, PASSWORD);
        }
    }

    static String pem(Cert... certs) throws Exception {
        var text = new StringBuilder();
        for (Cert cert : certs) text.append(pem("CERTIFICATE", cert.x509().getEncoded()));
        return text.toString();
    }

    static String pem(String label, byte[] der) {
        return "-----BEGIN " + label + "-----\n" + Base64.getMimeEncoder().encodeToString(der) + "\n-----END " + label + "-----\n";
    }

    // Certificates.

    /** Certificate that is signed at its first use. It is self-signed without an issuer. */
    static class Cert {
        final byte[] subject;
        final Cert issuer;
        final byte[][] extensions;
        KeyPair key = LEAF_KEY;
        String algorithm = "SHA256withECDSA";
        int fromDays = -1, toDays = 30;
        boolean isVersion1;
        X509Certificate signed;

        Cert(byte[] subject, Cert issuer, byte[]... extensions) {
            this.subject = subject;
            this.issuer = issuer == null ? this : issuer;
            this.extensions = extensions;
        }

        Cert key(KeyPair key) { this.key = key; return this; }
        Cert signed(String algorithm) { this.algorithm = algorithm; return this; }
        Cert valid(int fromDays, int toDays) { this.fromDays = fromDays; this.toDays = toDays; return this; }
        Cert version1() { isVersion1 = true; return this; }

        X509Certificate x509() throws Exception {
            if (signed != null) return signed;
            var signature = Signature.getInstance(algorithm);
            if (algorithm.equals("RSASSA-PSS")) signature.setParameter(new PSSParameterSpec("SHA-256", "MGF1", MGF1ParameterSpec.SHA256, 32, 1));
            byte[] none = {}, id = algorithmId(algorithm);
            byte[] body = seq(
                isVersion1 ? none : der(0xa0, integer(2)), integer(++serial), id, issuer.subject, seq(time(fromDays), time(toDays)),
                subject, key.getPublic().getEncoded(), isVersion1 || extensions.length == 0 ? none : der(0xa3, seq(extensions)));
            signature.initSign(issuer.key.getPrivate());
            signature.update(body);
            var encoded = new ByteArrayInputStream(seq(body, id, der(3, new byte[1], signature.sign())));
            return signed = (X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(encoded);
        }
    }

    static X509Certificate[] x509(Cert[] chain) throws Exception {
        var certificates = new X509Certificate[chain.length];
        for (int i = 0; i < chain.length; i++) certificates[i] = chain[i].x509();
        return certificates;
    }

    static Cert leaf(Cert issuer, byte[]... extensions) {
        return new Cert(name("CN=leaf"), issuer, extensions);
    }

    static Cert issuer(String name, Cert issuer, byte[]... extensions) {
        return new Cert(name("CN=" + name), issuer, extensions).key(key("secp256r1"));
    }

    static Cert ca(String name, Cert issuer, byte[]... extensions) {
        byte[][] all = Arrays.copyOf(extensions, extensions.length + 2);
        all[extensions.length] = constraints(true, -1);
        all[extensions.length + 1] = extension("2.5.29.14", false, text(4, name));
        return issuer(name, issuer, all);
    }

    static KeyPair key(String kind) {
        try {
            var generator = KeyPairGenerator.getInstance(kind.startsWith("sec") ? "EC" : kind.startsWith("RSA") ? "RSA" : kind);
            if (kind.startsWith("sec")) generator.initialize(new ECGenParameterSpec(kind));
            if (kind.startsWith("RSA")) generator.initialize(Integer.parseInt(kind.substring(3)));
            return generator.generateKeyPair();
        } catch (GeneralSecurityException error) {
            throw new IllegalStateException(error);
        }
    }

    static byte[] algorithmId(String name) {
        byte[] sha256 = seq(oid("2.16.840.1.101.3.4.2.1"), der(5));
        return switch (name) {
            case "SHA1withECDSA" -> seq(oid("1.2.840.10045.4.1"));
            case "SHA256withECDSA" -> seq(oid("1.2.840.10045.4.3.2"));
            case "SHA384withECDSA" -> seq(oid("1.2.840.10045.4.3.3"));
            case "SHA512withECDSA" -> seq(oid("1.2.840.10045.4.3.4"));
            case "MD5withRSA" -> seq(oid("1.2.840.113549.1.1.4"), der(5));
            case "SHA256withRSA" -> seq(oid("1.2.840.113549.1.1.11"), der(5));
            case "SHA512withRSA" -> seq(oid("1.2.840.113549.1.1.13"), der(5));
            case "RSASSA-PSS" -> seq(oid("1.2.840.113549.1.1.10"),
                seq(der(0xa0, sha256), der(0xa1, seq(oid("1.2.840.113549.1.1.8"), sha256)), der(0xa2, integer(32))));
            case "Ed25519" -> seq(oid("1.3.101.112"));
            default -> throw new IllegalArgumentException(name);
        };
    }

    static byte[] constraints(boolean isCa, int pathLength) {
        byte[] none = {};
        return extension("2.5.29.19", true, seq(isCa ? der(1, new byte[] {-1}) : none, pathLength < 0 ? none : integer(pathLength)));
    }

    static byte[] subtrees(int tag, byte[]... bases) {
        return extension("2.5.29.30", true, seq(der(tag, Arrays.stream(bases).map(TrustMatrix::seq).toArray(byte[][]::new))));
    }

    static byte[] keyUsage(int flags) { return extension("2.5.29.15", true, bits(flags)); }
    static byte[] usages(String usage) { return extension("2.5.29.37", false, seq(oid(usage))); }
    static byte[] policy() { return extension("2.5.29.32", false, seq(seq(oid("1.2.3")))); }
    static byte[] alternatives(byte[]... names) { return extension("2.5.29.17", false, seq(names)); }
    static byte[] dns(String name) { return text(0x82, name); }
    static byte[] name(String name) { return new X500Principal(name).getEncoded(); }
    static byte[] commonName(int tag, byte[] value) { return seq(der(0x31, seq(oid("2.5.4.3"), der(tag, value)))); }

    static byte[] ip(int... numbers) {
        byte[] bytes = new byte[numbers.length];
        for (int i = 0; i < bytes.length; i++) bytes[i] = (byte) numbers[i];
        return der(0x87, bytes);
    }

    static byte[] extension(String id, boolean isCritical, byte[] value) {
        return seq(oid(id), isCritical ? der(1, new byte[] {-1}) : new byte[0], der(4, value));
    }

    // DER.

    static byte[] seq(byte[]... parts) { return der(0x30, parts); }
    static byte[] text(int tag, String text) { return der(tag, text.getBytes(UTF_8)); }
    static byte[] integer(int value) { return der(2, java.math.BigInteger.valueOf(value).toByteArray()); }
    static byte[] bits(int flags) { return der(3, new byte[] {(byte) Integer.numberOfTrailingZeros(flags), (byte) flags}); }

    static byte[] time(int days) {
        return text(0x17, DateTimeFormatter.ofPattern("yyMMddHHmmss'Z'").format(ZonedDateTime.now(ZoneOffset.UTC).plusDays(days)));
    }

    static byte[] oid(String id) {
        try {
            return new org.ietf.jgss.Oid(id).getDER();
        } catch (org.ietf.jgss.GSSException error) {
            throw new IllegalArgumentException(id, error);
        }
    }

    static byte[] der(int tag, byte[]... parts) {
        int length = Arrays.stream(parts).mapToInt(part -> part.length).sum();
        var bytes = new ByteArrayOutputStream();
        bytes.write(tag);
        if (length > 0x7f) bytes.write(length > 0xff ? 0x82 : 0x81);
        if (length > 0xff) bytes.write(length >> 8);
        bytes.write(length);
        for (byte[] part : parts) bytes.writeBytes(part);
        return bytes.toByteArray();
    }
}
