package auth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice/core/meta"
)

// scramExchange is SCRAM (RFC 5802) without channel binding. The client proves that it knows the password, and the server that it knows the credential.
//
//	client-first  n,,n=alice,r=CLIENT              a delegation token: n=ID,r=CLIENT,tokenauth=true
//	server-first  r=CLIENT+SERVER,s=SALT,i=4096
//	client-final  c=biws,r=CLIENT+SERVER,p=PROOF
//	server-final  v=SIGNATURE
type scramExchange struct {
	a         *Authenticator
	mechanism int8

	first      clientFirst
	nonce      string // of both
	signed     string // what both ends sign, up to the client's last message
	credential meta.Credential
	who        *Identity // whom the credential belongs to; nil: nobody
}

// nonceBytes is as many as Kafka's.
const nonceBytes = 24

func (x *scramExchange) Next(ctx context.Context, message []byte) ([]byte, *Identity, error) {
	if x.nonce == "" {
		answer, err := x.begin(ctx, string(message))
		return answer, nil, err
	}
	answer, err := x.finish(string(message))
	if err != nil {
		return nil, nil, fmt.Errorf("user %.100q: %w", x.first.user, err)
	}
	return answer, x.who, nil
}

func (x *scramExchange) begin(ctx context.Context, message string) (answer []byte, err error) {
	if x.first, err = parseClientFirst(message); err != nil {
		return nil, err
	}
	if err := x.find(ctx); err != nil {
		return nil, err
	}
	own := make([]byte, nonceBytes)
	_, _ = rand.Read(own) // never fails
	x.nonce = x.first.nonce + base64.RawStdEncoding.EncodeToString(own)
	first := fmt.Sprintf("r=%s,s=%s,i=%d", x.nonce, base64.StdEncoding.EncodeToString(x.credential.Salt), x.credential.Iterations)
	x.signed = x.first.bare + "," + first
	return []byte(first), nil
}

// find looks for the credential of the user or the token.
func (x *scramExchange) find(ctx context.Context) (err error) {
	image, user := x.a.opts.Image(), x.first.user
	if x.first.token {
		x.credential, x.who, err = x.a.tokenCredential(ctx, image, user, x.mechanism)
		return err
	}
	c, ok := image.Credential(user, x.mechanism)
	if !ok {
		x.credential = x.a.decoy(image, user, x.mechanism)
		return nil
	}
	x.credential, x.who = c, byPassword(&c)
	return nil
}

// finish checks the client's proof: with the stored key it gives the key that the client must have made of the password.
func (x *scramExchange) finish(message string) ([]byte, error) {
	bare, proof, err := parseClientFinal(message, x.first.header, x.nonce)
	if err != nil {
		return nil, err
	}
	h, signed := hashOf(x.mechanism), x.signed+","+bare
	key := mac(h, x.credential.StoredKey, signed)
	if len(proof) != len(key) {
		return nil, fmt.Errorf("%w: the SCRAM proof has the wrong length (%d bytes)", errMessage, len(proof))
	}
	subtle.XORBytes(key, key, proof)
	stored := h()
	stored.Write(key)
	if subtle.ConstantTimeCompare(stored.Sum(nil), x.credential.StoredKey) != 1 || x.who == nil {
		return nil, ErrCredentials
	}
	return []byte("v=" + base64.StdEncoding.EncodeToString(mac(h, x.credential.ServerKey, signed))), nil
}

// tokenCredential is the credential of a delegation token, whose password is its HMAC in base64 (KIP-48). For one that there is not, or that has expired, the work is
// the same.
func (a *Authenticator) tokenCredential(ctx context.Context, image *meta.Image, id string, mechanism int8) (meta.Credential, *Identity, error) {
	t, ok := image.Token(id)
	if !ok {
		t = meta.Token{ID: id, Secret: mac(sha256.New, a.own, "token", id)}
	}
	c := meta.Credential{User: id, Mechanism: mechanism, Iterations: IterationsMin, Salt: mac(hashOf(mechanism), t.Secret, "salt")[:saltBytes]}
	var err error
	c.StoredKey, c.ServerKey, err = a.derive(ctx, mechanism, base64.StdEncoding.EncodeToString(t.Secret), c.Salt, c.Iterations)
	if err != nil {
		return c, nil, err
	}
	if !ok || !time.Now().Before(time.UnixMilli(t.Expires)) {
		return c, nil, nil
	}
	return c, byToken(&t), nil
}

// clientFirst is the first message of a client.
type clientFirst struct {
	header string // "n,,": what is said of channel binding
	bare   string // the rest
	user   string
	nonce  string
	token  bool // the user is the id of a delegation token
}

func parseClientFirst(message string) (f clientFirst, err error) {
	binding, rest, _ := strings.Cut(message, ",")
	as, bare, ok := strings.Cut(rest, ",")
	if !ok || binding != "n" && binding != "y" { // y: the client could bind to the channel and thinks that the server cannot, which is so
		return f, fmt.Errorf("%w: expected a SCRAM client-first message without channel binding", errMessage)
	}
	f.header, f.bare = message[:len(message)-len(bare)], bare
	attributes := strings.Split(bare, ",")
	if len(attributes) < 2 || !strings.HasPrefix(attributes[0], "n=") || !strings.HasPrefix(attributes[1], "r=") {
		return f, fmt.Errorf("%w: the SCRAM message must begin with a user name and a nonce", errMessage)
	}
	if f.user, err = saslName(attributes[0][2:]); err != nil {
		return f, err
	}
	if f.nonce = attributes[1][2:]; f.nonce == "" || strings.ContainsFunc(f.nonce, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return f, fmt.Errorf("%w: the nonce must be printable", errMessage)
	}
	if as != "" && as != "a="+attributes[0][2:] {
		return f, fmt.Errorf("%w: the SASL authorization id differs from the user name", ErrCredentials)
	}
	for _, extension := range attributes[2:] {
		f.token = f.token || strings.EqualFold(extension, "tokenauth=true")
	}
	return f, nil
}

// saslName reads a name in which =2C is a comma and =3D an equals sign.
func saslName(text string) (string, error) {
	name := strings.ReplaceAll(text, "=2C", ",")
	if strings.Count(text, "=") != strings.Count(text, "=2C")+strings.Count(text, "=3D") || text == "" {
		return "", fmt.Errorf("%w: no name", errMessage)
	}
	return strings.ReplaceAll(name, "=3D", "="), nil
}

// parseClientFinal returns the last message without its proof, and the proof. librdkafka puts its own nonce before that of both ends once more, which Kafka accepts.
func parseClientFinal(message, header, nonce string) (bare string, proof []byte, err error) {
	at := strings.LastIndex(message, ",p=")
	if at < 0 {
		return "", nil, fmt.Errorf("%w: no proof", errMessage)
	}
	if proof, err = base64.StdEncoding.DecodeString(message[at+3:]); err != nil {
		return "", nil, errors.Join(errMessage, err)
	}
	bare = message[:at]
	binding, rest, _ := strings.Cut(bare, ",")
	both, _, _ := strings.Cut(rest, ",")
	if binding != "c="+base64.StdEncoding.EncodeToString([]byte(header)) || !strings.HasPrefix(both, "r=") || !strings.HasSuffix(both, nonce) {
		return "", nil, fmt.Errorf("%w: the client-final message does not match the client-first message", errMessage)
	}
	return bare, proof, nil
}
