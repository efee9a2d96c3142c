package broker

import (
	"context"
	"io"
	"sync"
	"time"

	"sluice/core/auth"
	"sluice/core/kafka"
	"sluice/core/meta"
	"sluice/core/wait"
)

// FirstUser is a user that the cluster gets while it has none, so that somebody can log in and add others.
type FirstUser struct{ Name, Password string }

const (
	// firstUserRetry is after how long the first user is tried again, and how often is looked whether an upgrade has become final.
	firstUserRetry = 2 * time.Second
	// firstUserTimeout limits how long a starting node holds its clients back for the first user.
	firstUserTimeout = 10 * time.Second
	// expiredTokensPeriod is how often expired delegation tokens are looked for: Kafka's delegation.token.expiry.check.interval.ms.
	expiredTokensPeriod = time.Hour
	// loginsEndAfter a change of passwords the connections end that logged in with the old ones. Whoever changes his own hears the answer, and can change the one for the
	// other mechanism.
	loginsEndAfter = 500 * time.Millisecond
)

// users keeps the cluster's users in order.
type users struct{ b *Broker }

func init() { registerPart("users", func(b *Broker) (part, error) { return &users{b}, nil }) }

// Run makes the first user, ends logins that do not hold any more, and deletes tokens that have expired.
func (u *users) Run(ctx context.Context) error {
	var ending sync.WaitGroup
	defer ending.Wait()
	ending.Go(func() { u.endLogins(ctx) })
	ending.Go(func() {
		u.b.watchLogins(ctx, revokedPollMin, func(image *meta.Image) bool { return u.b.dropRevoked(ctx, image) })
	})
	ending.Go(func() { u.b.watchAdministrators(ctx) })
	u.makeFirst(ctx)
	t := time.NewTicker(expiredTokensPeriod)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			u.dropExpired(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

// identityKey is the key of a connection's value that holds who has logged in last: an *auth.Identity.
type identityKey struct{}

// endLogins ends the connections of clients whose password or delegation token was changed or deleted. Each node sees to its own.
func (u *users) endLogins(ctx context.Context) {
	u.b.watchLogins(ctx, loginsEndAfter, func(image *meta.Image) bool {
		ended := u.b.server.EndLogins(func(c *kafka.Conn) bool {
			who, _ := c.Value(identityKey{}).(*auth.Identity)
			return who == nil || who.Holds(image) && !u.b.tokenRevoked(image, who.TokenID)
		})
		if ended > 0 {
			u.b.log.Info("disconnected clients because their credentials were changed or deleted",
				"connections", ended)
		}
		return true
	})
}

// makeFirst tries until the cluster has a user.
func (u *users) makeFirst(ctx context.Context) {
	first := u.b.opts.FirstUser
	if first.Name == "" {
		return
	}
	for ctx.Err() == nil && !hasUsers(u.b.ctl.Image()) {
		if u.b.ctl.Image().Level() >= meta.LevelIdentities {
			if err := u.add(ctx, first); err == nil {
				return
			} else if ctx.Err() == nil {
				u.b.log.Error("cannot create the cluster's first SASL user yet, retrying",
					"user", first.Name, "error", err)
			}
		}
		wait.Sleep(ctx, firstUserRetry)
	}
}

// awaitFirstUser waits for makeFirst, because clients take a rejected login for a permanent error.
func (b *Broker) awaitFirstUser(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstUserTimeout)
	defer cancel()
	for b.opts.FirstUser.Name != "" {
		changed := b.ctl.Changed()
		image := b.ctl.Image()
		if hasUsers(image) || image.Level() < meta.LevelIdentities {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (u *users) add(ctx context.Context, first FirstUser) error {
	// This node's image may be old, and a leader of release 0.5 or earlier rejects CreateFirstUser.
	if err := u.b.ctl.CatchUp(ctx); err != nil || hasUsers(u.b.ctl.Image()) {
		return err
	}
	credentials, err := auth.CredentialsOf(first.Name, first.Password)
	if err != nil {
		return err
	}
	created, err := u.b.ctl.CreateFirstUser(ctx, u.b.withLoginSecret(&meta.AlterCredentials{Put: credentials}))
	if created {
		u.b.log.Info("created the first user", "user", first.Name)
	}
	return err
}

func hasUsers(image *meta.Image) bool {
	for range image.Credentials() {
		return true
	}
	return false
}

func hasPassword(image *meta.Image, user string) bool {
	for range image.CredentialsOf(user) {
		return true
	}
	return false
}

// dropExpired deletes expired tokens, which hold no more anyway. The metadata leader does it for all.
func (u *users) dropExpired(ctx context.Context) {
	if leader, ok := u.b.ctl.Leader(); !ok || leader != u.b.self() {
		return
	}
	var expired []string
	for t := range u.b.ctl.Image().Tokens() {
		if t.Expires <= u.b.opts.Now().UnixMilli() {
			expired = append(expired, t.ID)
		}
	}
	if len(expired) == 0 {
		return
	}
	if _, err := u.b.ctl.Submit(ctx, &meta.AlterTokens{Delete: expired}); err != nil && ctx.Err() == nil {
		u.b.log.Warn("cannot delete expired delegation tokens", "error", err)
	}
}

// WritePrometheus writes nothing: the broker counts logins.
func (u *users) WritePrometheus(io.Writer) {}

// UsersStatus is the users' part of /status.
type UsersStatus struct {
	Credentials      int `json:"credentials"`
	DelegationTokens int `json:"delegation_tokens"`
}

// Status returns how many there are.
func (u *users) Status() any {
	var s UsersStatus
	image := u.b.ctl.Image()
	for range image.Credentials() {
		s.Credentials++
	}
	for range image.Tokens() {
		s.DelegationTokens++
	}
	return s
}
