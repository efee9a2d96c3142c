package token

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"sluice/core/filewatch"
	"sluice/core/vfs"
)

const (
	// keysAge is after how long keys are read again from their address: Kafka's sasl.oauthbearer.jwks.endpoint.refresh.ms.
	keysAge = time.Hour
	// keysFileAge is after how long a look is taken whether their file has changed.
	keysFileAge = 10 * time.Second
	// keysRetry is how soon they may be read again when none of them has signed a token, or reading failed: whoever sends tokens must not make a node ask all the
	// time.
	keysRetry = 10 * time.Second
	// keysTimeout bounds one reading, for which logins wait.
	keysTimeout = 10 * time.Second
	// keysBytesMax is far above what an issuer has.
	keysBytesMax = 1 << 20
)

// Source is where keys are.
type Source struct {
	Location string // a file (a JWKS, or public keys and certificates in PEM form), or an address that has a JWKS
	// TLS returns the configuration for connections to the address; nil: the system's authorities count.
	TLS func() *tls.Config
	// Cache is a file in which the keys of an address are kept, so that they are known after a restart when the address cannot be reached. "": none.
	Cache  string
	Logger *slog.Logger // nil discards
}

// Keys are the public keys of who issues tokens, read again when they change.
type Keys struct {
	source Source
	client *http.Client // nil: the location is a file

	reading sync.Mutex      // held while they are read, which may take keysTimeout
	watch   filewatch.Watch // of the file that was read last; belongs to whoever reads

	mu struct {
		sync.Mutex
		set   jose.JSONWebKeySet
		tried time.Time // when the last reading ended
	}
}

// OpenKeys reads the keys. A file must be there; an address may answer later.
func OpenKeys(ctx context.Context, s Source) (*Keys, error) {
	if s.Logger == nil {
		s.Logger = slog.New(slog.DiscardHandler)
	}
	k := &Keys{source: s}
	if IsAddress(s.Location) {
		transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
		if s.TLS != nil {
			transport.TLSClientConfig = s.TLS()
		}
		k.client = &http.Client{Transport: transport, Timeout: keysTimeout}
		if k.remembered() {
			return k, nil // the first login has them read again
		}
	}
	if err := k.Reload(ctx); err != nil && k.client == nil {
		return nil, err
	}
	return k, nil
}

// Reload reads the keys at once. When it returns an error, those before stay.
func (k *Keys) Reload(ctx context.Context) error {
	k.reading.Lock()
	defer k.reading.Unlock()
	k.watch.Forget()
	return k.read(ctx)
}

// cache is what its file holds, in JSON.
type cache struct {
	From string `json:"from"` // the address: keys of another one do not count
	Keys string `json:"keys"` // as they came
}

// remembered takes over the keys of the cache, and says whether there are any.
func (k *Keys) remembered() bool {
	if k.source.Cache == "" {
		return false
	}
	text, err := vfs.ReadFile(vfs.OS, k.source.Cache)
	var kept cache
	if err != nil || json.Unmarshal(text, &kept) != nil || kept.From != k.source.Location {
		return false
	}
	set, err := parseKeys([]byte(kept.Keys))
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mu.set = set
	return err == nil
}

// remember writes the cache. Without it tokens hold all the same, until a restart without a link.
func (k *Keys) remember(text []byte) {
	if k.source.Cache == "" || k.client == nil {
		return
	}
	kept, err := json.Marshal(cache{k.source.Location, string(text)})
	if err == nil {
		err = vfs.WriteFile(vfs.OS, k.source.Cache, kept)
	}
	if err != nil {
		k.source.Logger.Warn("cannot cache the token verification keys for the next start", "error", err)
	}
}

// IsAddress tells an address of keys from a file.
func IsAddress(location string) bool {
	return strings.HasPrefix(location, "https://") || strings.HasPrefix(location, "http://")
}

// find returns the keys with that id, or all when a token names none. Whose key is known does not wait while somebody else reads them: an issuer that does not answer
// must not hold up all logins.
func (k *Keys) find(ctx context.Context, id string) []jose.JSONWebKey {
	found, due := k.known(id)
	switch {
	case !due:
		return found
	case len(found) == 0:
		k.reading.Lock()
	case !k.reading.TryLock():
		return found
	}
	defer k.reading.Unlock()
	if found, due = k.known(id); due {
		_ = k.read(ctx) // it is logged, and what was read before stays
		found, _ = k.known(id)
	}
	return found
}

// again reads the keys once more for a token that none of those with its id has signed, and returns those with that id. It returns none when they were read lately.
func (k *Keys) again(ctx context.Context, id string) []jose.JSONWebKey {
	if !k.mayRetry() {
		return nil
	}
	k.reading.Lock()
	defer k.reading.Unlock()
	if k.mayRetry() { // nobody else has read them meanwhile
		_ = k.read(ctx) // it is logged, and what was read before stays
	}
	found, _ := k.known(id)
	return found
}

func (k *Keys) mayRetry() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return time.Since(k.mu.tried) > keysRetry
}

// known returns the keys that were read last, and tells whether they are to be read again.
func (k *Keys) known(id string) (found []jose.JSONWebKey, due bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	age, since := keysAge, time.Since(k.mu.tried)
	if k.client == nil {
		age = keysFileAge
	}
	found = k.withIDLocked(id)
	return found, since > age || since > keysRetry && len(found) == 0
}

func (k *Keys) withIDLocked(id string) []jose.JSONWebKey {
	if id == "" {
		return k.mu.set.Keys
	}
	if found := k.mu.set.Key(id); len(found) > 0 {
		return found
	}
	return k.mu.set.Key("") // keys of PEM files have no id
}

// read reads the keys. The caller holds the lock for it.
func (k *Keys) read(ctx context.Context) error {
	text, changed, err := k.fetch(ctx)
	var set jose.JSONWebKeySet
	if err == nil && changed {
		set, err = parseKeys(text)
	}
	if err == nil && changed {
		k.remember(text)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mu.tried = time.Now()
	if err != nil || !changed {
		return k.failed(err)
	}
	k.mu.set = set
	k.source.Logger.Info("loaded the token keys", "from", k.source.Location, "keys", len(set.Keys))
	return nil
}

func (k *Keys) failed(err error) error {
	if err == nil {
		return nil
	}
	err = fmt.Errorf("read the token verification keys from %s: %w", k.source.Location, err)
	k.source.Logger.Error("cannot reload the token keys; keeping the previous ones", "error", err)
	return err
}

func (k *Keys) fetch(ctx context.Context) (text []byte, changed bool, err error) {
	if k.client != nil {
		text, err = k.get(ctx)
		return text, true, err
	}
	if changed, err := k.watch.Changed(k.source.Location); err != nil || !changed {
		return nil, false, err
	}
	f, err := os.Open(k.source.Location)
	if err != nil {
		k.watch.Forget()
		return nil, false, err
	}
	defer f.Close()
	text, err = io.ReadAll(io.LimitReader(f, keysBytesMax))
	return text, true, err
}

func (k *Keys) get(ctx context.Context) ([]byte, error) {
	// A client that hangs up must not end what others wait for.
	r, err := http.NewRequestWithContext(context.WithoutCancel(ctx), http.MethodGet, k.source.Location, nil)
	if err != nil {
		return nil, err
	}
	resp, err := k.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("HTTP status %s", resp.Status)
	}
	return io.ReadAll(io.LimitReader(resp.Body, keysBytesMax))
}

// parseKeys reads a JWKS, or PEM blocks. Keys that are no public ones are left out: a shared secret must not verify what a public key should.
func parseKeys(text []byte) (set jose.JSONWebKeySet, err error) {
	var all []jose.JSONWebKey
	if strings.HasPrefix(strings.TrimSpace(string(text)), "{") {
		all, err = parseJWKS(text)
	} else {
		all, err = parsePEM(text)
	}
	for _, key := range all {
		if key.IsPublic() && key.Use != "enc" {
			set.Keys = append(set.Keys, key)
		}
	}
	if err == nil && len(set.Keys) == 0 {
		err = errors.New("there is no public key to verify tokens with")
	}
	return set, err
}

// parseJWKS reads a set of keys (RFC 7517) without those of kinds that are not known.
func parseJWKS(text []byte) (keys []jose.JSONWebKey, err error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, err
	}
	for _, raw := range set.Keys {
		var key jose.JSONWebKey
		if json.Unmarshal(raw, &key) == nil {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

func parsePEM(text []byte) (keys []jose.JSONWebKey, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		var key any
		switch block.Type {
		case "PUBLIC KEY":
			key, err = x509.ParsePKIXPublicKey(block.Bytes)
		case "CERTIFICATE":
			var c *x509.Certificate
			if c, err = x509.ParseCertificate(block.Bytes); err == nil {
				key = c.PublicKey
			}
		default:
			continue
		}
		if err != nil {
			return nil, err
		}
		keys = append(keys, jose.JSONWebKey{Key: key})
	}
	return keys, nil
}
