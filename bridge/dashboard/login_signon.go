package dashboard

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"sluice/bridge/internal/access/grant"
)

const (
	signOnCookie = "sluice_sso"
	// pendingCookie and the state name the cookie of a login that is under way, so that each tab has its own.
	pendingCookie = "sluice_sso_"
	// pendingFor is the time that a user has for the provider's login.
	pendingFor = 15 * time.Minute
	// fragmentBytesMax keeps the cookie of a login within what browsers store.
	fragmentBytesMax = 2000
)

// writeLogins returns the kinds of login.
func (d *Dashboard) writeLogins(ctx *fasthttp.RequestCtx) {
	l := d.logins
	writeJSON(ctx, map[string]bool{"password": l != nil && l.Check != nil, "sso": l != nil && l.SignOn != nil})
}

// hasSignOn responds if it returns false.
func (d *Dashboard) hasSignOn(ctx *fasthttp.RequestCtx) bool {
	if d.logins == nil || d.logins.SignOn == nil {
		fail(ctx, fasthttp.StatusNotFound, "single sign-on is not enabled: set dashboard.login.oidc")
		return false
	}
	return true
}

func (d *Dashboard) beginSignOn(ctx *fasthttp.RequestCtx) {
	if !d.hasSignOn(ctx) {
		return
	}
	state, secret, fragment := rand.Text(), rand.Text()+rand.Text(), ctx.QueryArgs().Peek("to")
	if len(fragment) > fragmentBytesMax {
		fragment = nil
	}
	target, err := d.logins.SignOn.Begin(context.Background(), state, secret)
	if err != nil {
		d.failSignOn(ctx, err)
		return
	}
	value := secret + "." + base64.RawURLEncoding.EncodeToString(fragment)
	d.setSignOnCookie(ctx, pendingCookie+state, value, pendingFor)
	redirect(ctx, target)
}

func (d *Dashboard) finishSignOn(ctx *fasthttp.RequestCtx) {
	if !d.hasSignOn(ctx) {
		return
	}
	query := func(name string) string { return string(ctx.QueryArgs().Peek(name)) }
	name := pendingCookie + query("state")
	secret, encoded, ok := strings.Cut(string(ctx.Request.Header.Cookie(name)), ".")
	if !ok {
		redirect(ctx, d.logins.SignOn.URL()+"?login=expired")
		return
	}
	d.setSignOnCookie(ctx, name, "", 0)
	if query("error") != "" {
		d.failSignOn(ctx, fmt.Errorf("the provider reports %.50q: %.200q", query("error"), query("error_description")))
		return
	}
	within, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	key, err := d.logins.SignOn.Finish(within, query("code"), secret)
	fragment, _ := base64.RawURLEncoding.DecodeString(encoded) // the overview, if it is invalid
	if errors.Is(err, grant.ErrBeginAgain) {
		redirect(ctx, d.logins.SignOn.URL()+"api/v1/sso/login?to="+url.QueryEscape(string(fragment)))
		return
	} else if err != nil {
		d.failSignOn(ctx, err)
		return
	}
	d.setCookie(ctx, "", time.Unix(1, 0))
	d.setSignOnCookie(ctx, signOnCookie, key, sessionLength)
	redirect(ctx, d.logins.SignOn.URL()+"#"+strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return -1
		}
		return r
	}, strings.TrimPrefix(string(fragment), "#")))
}

// failSignOn returns to the login form, which has a text for each reason. The details are only for the log.
func (d *Dashboard) failSignOn(ctx *fasthttp.RequestCtx, err error) {
	reason := "failed"
	if errors.Is(err, grant.ErrGroupOverage) {
		reason = "overage"
	} else if errors.Is(err, grant.ErrDenied) {
		reason = "denied"
	}
	d.o.Logger.Warn("single sign-on failed", "error", err)
	redirect(ctx, d.logins.SignOn.URL()+"?login="+reason)
}

// endSignOn returns the URL of the provider's logout, or "".
func (d *Dashboard) endSignOn(ctx *fasthttp.RequestCtx) string {
	key := string(ctx.Request.Header.Cookie(signOnCookie))
	if key == "" || d.logins == nil || d.logins.SignOn == nil {
		return ""
	}
	d.setSignOnCookie(ctx, signOnCookie, "", 0)
	return d.logins.SignOn.End(key)
}

func redirect(ctx *fasthttp.RequestCtx, to string) {
	ctx.Response.Header.Set("Location", to)
	ctx.Response.Header.Set("Cache-Control", "no-store")
	ctx.SetStatusCode(fasthttp.StatusFound)
}

// setSignOnCookie takes the path and the scheme from the public URL, because a proxy may change both.
func (d *Dashboard) setSignOnCookie(ctx *fasthttp.RequestCtx, name, value string, lasting time.Duration) {
	public, _ := url.Parse(d.logins.SignOn.URL()) // it is valid
	var c fasthttp.Cookie
	c.SetKey(name)
	c.SetValue(value)
	c.SetPath(public.Path)
	c.SetSameSite(fasthttp.CookieSameSiteStrictMode)
	if name != signOnCookie { // the browser must send it on its way back from the provider's site
		c.SetPath(public.Path + "api/v1/sso/")
		c.SetSameSite(fasthttp.CookieSameSiteLaxMode)
	}
	if c.SetMaxAge(int(lasting.Seconds())); lasting == 0 {
		c.SetExpire(fasthttp.CookieExpireDelete)
	}
	c.SetHTTPOnly(true)
	c.SetSecure(public.Scheme == "https")
	ctx.Response.Header.SetCookie(&c)
}
