// Logins, SCRAM credentials and delegation tokens.

package main

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const scramSHA256, scramSHA512, scramIterations = 1, 2, 4096

var (
	salt              = []byte("differential salt")
	saltedPassword, _ = pbkdf2.Key(sha256.New, "password", salt, scramIterations, sha256.Size)
)

// If a sequence has a user, the compared requests are that user's.
type user struct {
	connection
	exists bool
	tokens [][]byte
}

func (w *world) client() *connection {
	if !w.user.exists {
		return &w.admin
	}
	if w.user.socket == nil {
		w.logIn(&w.user.connection, 2, w.name("u"), saltedPassword)
	}
	return &w.user.connection
}

func credential(name string) fields {
	return fields{"Name": name, "Mechanism": scramSHA256, "Iterations": scramIterations, "Salt": salt, "SaltedPassword": saltedPassword}
}

// keepMechanisms avoids a fault of Kafka's ScramDelta: a restarted broker loses all credentials of a mechanism if a deleted one comes
// first in its hash table. This user's name has the hash code 0, so it is always the first.
func (w *world) keepMechanisms() {
	for _, mechanism := range []int{scramSHA256, scramSHA512} {
		w.awaitSuccess(kmsg.AlterUserSCRAMCredentials, fields{"Upsertions": list{credential("f5a5a608").with(fields{"Mechanism": mechanism})}})
	}
}

func (w *world) setUpUser() {
	w.change(kmsg.AlterUserSCRAMCredentials, fields{"Upsertions": list{credential(w.name("u"))}})
	w.user = user{port: w.broker.port + 2, exists: true, tokens: [][]byte{[]byte("unknown")}}
}

// logIn is the client's side of RFC 5802.
func (w *world) logIn(c *connection, version int, name string, password []byte) {
	authenticate := func(message string) string {
		response := w.doOn(c, kmsg.SASLAuthenticate, version, fields{"SASLAuthBytes": []byte(message)})
		return string(response.(*kmsg.SASLAuthenticateResponse).SASLAuthBytes)
	}
	sign := func(key []byte, text string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	w.doOn(c, kmsg.SASLHandshake, 1, fields{"Mechanism": "SCRAM-SHA-256"})
	first := "n=" + name + ",r=nonce"
	if challenge := authenticate("n,," + first); w.succeeded() {
		// Only the result is compared, because klamm also challenges an unknown user.
		w.exchanges = w.exchanges[:len(w.exchanges)-1]
		final, proof := "c=biws,"+strings.Split(challenge, ",")[0], sign(password, "Client Key")
		storedKey := sha256.Sum256(proof)
		subtle.XORBytes(proof, proof, sign(storedKey[:], first+","+challenge+","+final))
		authenticate(final + ",p=" + base64.StdEncoding.EncodeToString(proof))
	}
}

func (w *world) tryLogin() {
	c := &connection{port: w.user.port}
	defer c.close()
	if w.oneIn(3) {
		c.port = pick(w, c.port, w.admin.port)
		w.doOn(c, kmsg.SASLHandshake, w.version(kmsg.SASLHandshake), fields{"Mechanism": pick(w, "PLAIN", "SCRAM-SHA-256", "")})
	} else {
		w.logIn(c, w.version(kmsg.SASLAuthenticate), w.name(pick(w, "u", "v")), mostly(w, 3, saltedPassword, salt))
	}
}

// someCaller is mostly the administrator, because the user seldom has the permission.
func (w *world) someCaller() *connection { return mostly(w, 6, &w.admin, w.client()) }

func (w *world) alterCredentials() {
	someName := func() string { return mostly(w, 12, w.name(pick(w, "v", "v", "w")), "") }
	var deletions, upsertions list
	for range mostly(w, 4, 1, 2) {
		if mechanism := mostly(w, 3, scramSHA256, scramSHA512, scramSHA512, 0); w.oneIn(3) {
			deletions = append(deletions, fields{"Name": someName(), "Mechanism": mechanism})
		} else {
			iterations := mostly(w, 4, scramIterations, -1, 4095, 16384, 16385)
			upsertions = append(upsertions, credential(someName()).with(fields{"Mechanism": mechanism, "Iterations": iterations}))
		}
	}
	if w.oneIn(2) {
		w.doOn(w.someCaller(), kmsg.AlterUserSCRAMCredentials, 0, fields{"Deletions": deletions, "Upsertions": upsertions})
		w.awaitMetadata()
	}
	w.doOn(w.someCaller(), kmsg.DescribeUserSCRAMCredentials, 0, fields{"Users": list{{"Name": someName()}, {"Name": someName()}}})
}

func (w *world) useTokens() {
	principal := func(suffix string) fields {
		return fields{"PrincipalType": mostly(w, 10, "User", "Group"), "PrincipalName": w.name(suffix)}
	}
	token, period := w.user.tokens[w.between(0, len(w.user.tokens)-1)], pick(w, -1, 2*day, 30*day)
	switch w.between(0, 5) {
	case 0:
		f := fields{"Renewers": pick(w, nil, list{principal("v")}), "MaxLifetimeMillis": period}
		if w.oneIn(4) {
			f["OwnerPrincipalType"], f["OwnerPrincipalName"] = "User", w.name(pick(w, "u", "v"))
		}
		if response := w.change(kmsg.CreateDelegationToken, f).(*kmsg.CreateDelegationTokenResponse); w.succeeded() {
			w.user.tokens = append(w.user.tokens, response.HMAC)
		}
	case 1:
		w.change(kmsg.RenewDelegationToken, fields{"HMAC": token, "RenewTimeMillis": period})
	case 2:
		w.change(kmsg.ExpireDelegationToken, fields{"HMAC": token, "ExpiryPeriodMillis": period})
	default:
		owners := fields{"Owners": mostly(w, 6, list{principal(pick(w, "u", "v"))}, list{})}
		w.doOn(mostly(w, 8, w.client(), &w.admin), kmsg.DescribeDelegationToken, w.version(kmsg.DescribeDelegationToken), owners)
	}
}
