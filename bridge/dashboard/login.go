package dashboard

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"
)

// ErrPassword is returned by Login.Check for a wrong password and for a user that does not exist, or may not see the page.
var ErrPassword = errors.New("wrong user or password")

// Login finds out who may see the page.
type Login struct {
	// Check tells whether a user with that password may change alerts. Who may not see the page gets ErrPassword; other errors say why nobody can log in now.
	Check func(ctx context.Context, user, password string) (change bool, err error)
	// Key signs what browsers keep. Nil: one of this process, so that everybody logs in again after a restart.
	Key []byte
	// KeepPassword gives routes the user's password. It travels in the cookie, encrypted with a key that exists only in
	// the memory of this process.
	KeepPassword bool
	// Recheck, if set, returns ErrPassword if the user of a session has been removed. Any error denies access. It is
	// called for each request and each event, so it must be fast.
	Recheck func(user string) error
}

const (
	cookieName = "sluice_page"
	// sessionLength lets a wall screen run over a week. Only Login.Recheck ends a session earlier.
	sessionLength = 7 * 24 * time.Hour
	// checkTimeout is what a check of a password gets. The cluster delays refusals by up to ten seconds.
	checkTimeout = 20 * time.Second
	// checksMax bounds the passwords that are being checked.
	checksMax = 32
)

// session is somebody who has logged in, as the browser keeps it.
type session struct {
	User     string    `json:"user"`
	Change   bool      `json:"change"`
	Until    time.Time `json:"until"`
	password string
}

// cookieValue is a session with its encrypted password.
type cookieValue struct {
	session
	Secret []byte `json:"secret,omitempty"`
}

// logins checks passwords, one at a time for each address.
type logins struct {
	Login
	passwords cipher.AEAD
	mu        sync.Mutex
	hosts     map[string]bool // that wait for an answer
}

func newLogins(l *Login) *logins {
	if l == nil {
		return nil
	}
	out := &logins{Login: *l, hosts: map[string]bool{}}
	if out.passwords = newPasswordCipher(); out.Key == nil {
		out.Key = make([]byte, 32)
		_, _ = rand.Read(out.Key) // never fails
	}
	return out
}

func newPasswordCipher() cipher.AEAD {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	block, err := aes.NewCipher(key)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return aead
}

var errBusy = errors.New("too many concurrent logins: try again in a moment")

func (l *logins) check(ctx context.Context, host, user, password string) (*session, error) {
	l.mu.Lock()
	busy := l.hosts[host] || len(l.hosts) >= checksMax
	if !busy {
		l.hosts[host] = true
	}
	l.mu.Unlock()
	if busy {
		return nil, errBusy
	}
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.hosts, host)
	}()
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	change, err := l.Check(ctx, user, password)
	if err != nil {
		return nil, err
	}
	s := &session{User: user, Change: change, Until: time.Now().Add(sessionLength)}
	if l.KeepPassword {
		s.password = password
	}
	return s, nil
}

// seal makes a cookie's value: the session, and a code that only this page can make.
func (l *logins) seal(s *session) string {
	value := cookieValue{session: *s}
	if s.password != "" {
		value.Secret = l.passwords.Seal(nil, nil, []byte(s.password), []byte(s.User))
	}
	text, err := json.Marshal(value)
	if err != nil {
		panic("BUG: encode session: " + err.Error())
	}
	e := base64.RawURLEncoding
	return e.EncodeToString(text) + "." + e.EncodeToString(l.code(text))
}

func (l *logins) code(text []byte) []byte {
	m := hmac.New(sha256.New, l.Key)
	m.Write(text)
	return m.Sum(nil)
}

// unseal returns nil for what is no valid session.
func (l *logins) unseal(cookie string) *session {
	left, right, _ := strings.Cut(cookie, ".")
	text, err := base64.RawURLEncoding.DecodeString(left)
	code, codeErr := base64.RawURLEncoding.DecodeString(right)
	if err != nil || codeErr != nil || !hmac.Equal(code, l.code(text)) {
		return nil
	}
	var value cookieValue
	if json.Unmarshal(text, &value) != nil || time.Now().After(value.Until) {
		return nil
	}
	password, _ := l.passwords.Open(nil, nil, value.Secret, []byte(value.User)) // none after a restart
	value.password = string(password)
	return &value.session
}

// recheck returns an error if a session has lost its access. Without a login, both l and s are nil.
func (l *logins) recheck(s *session) error {
	if l == nil || l.Recheck == nil {
		return nil
	}
	return l.Recheck(s.User)
}

// who returns the user of a request, by the cookie or by name and password (RFC 7617), and answers it when there is none.
func (d *Dashboard) who(ctx *fasthttp.RequestCtx) (s *session, ok bool) {
	if d.logins == nil {
		return nil, true
	}
	if s := d.logins.unseal(string(ctx.Request.Header.Cookie(cookieName))); s != nil {
		switch err := d.logins.recheck(s); {
		case err == nil:
			return s, true
		case !errors.Is(err, ErrPassword):
			failLogin(ctx, err)
			return nil, false
		}
	}
	scheme, text, _ := strings.Cut(string(ctx.Request.Header.Peek("Authorization")), " ")
	pair, err := base64.StdEncoding.DecodeString(text)
	if !strings.EqualFold(scheme, "Basic") || err != nil {
		fail(ctx, fasthttp.StatusUnauthorized, "authentication required: log in on the dashboard, or use curl -u USER")
		return nil, false
	}
	user, password, _ := strings.Cut(string(pair), ":")
	s, err = d.logins.check(ctx, ctx.RemoteIP().String(), user, password)
	if err != nil {
		failLogin(ctx, err)
	}
	return s, err == nil
}

func failLogin(ctx *fasthttp.RequestCtx, err error) {
	switch {
	case errors.Is(err, ErrPassword):
		fail(ctx, fasthttp.StatusUnauthorized, err.Error())
	case errors.Is(err, errBusy):
		fail(ctx, fasthttp.StatusTooManyRequests, err.Error())
	default:
		fail(ctx, fasthttp.StatusServiceUnavailable, err.Error())
	}
}

// login takes {"user":…,"password":…} and gives the browser a session.
func (d *Dashboard) login(ctx *fasthttp.RequestCtx) {
	var body struct{ User, Password string }
	if !readJSON(ctx, &body) {
		return
	}
	if d.logins == nil {
		fail(ctx, fasthttp.StatusNotFound, "login is not enabled on this dashboard")
		return
	}
	s, err := d.logins.check(ctx, ctx.RemoteIP().String(), body.User, body.Password)
	if err != nil {
		failLogin(ctx, err)
		return
	}
	d.setCookie(ctx, d.logins.seal(s), s.Until)
	writeJSON(ctx, s)
}

func (d *Dashboard) logout(ctx *fasthttp.RequestCtx) {
	if readJSON(ctx, &struct{}{}) {
		d.setCookie(ctx, "", time.Unix(1, 0))
		ctx.SetStatusCode(fasthttp.StatusNoContent)
	}
}

func (d *Dashboard) setCookie(ctx *fasthttp.RequestCtx, value string, until time.Time) {
	var c fasthttp.Cookie
	c.SetKey(cookieName)
	c.SetValue(value)
	c.SetPath("/")
	c.SetExpire(until)
	c.SetHTTPOnly(true)
	c.SetSecure(d.o.TLS != nil)
	c.SetSameSite(fasthttp.CookieSameSiteStrictMode)
	ctx.Response.Header.SetCookie(&c)
}
