package bridge

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/client"
	"sluice/bridge/dashboard"
	"sluice/bridge/stream"
	"sluice/core/filewatch"
	"sluice/edge/device"
)

const (
	// sessionKeyFile holds the key that signs session cookies, so that sessions survive a restart.
	sessionKeyFile  = "page.key"
	sessionKeyBytes = 32

	loginMechanism = "SCRAM-SHA-512"
	loginClientID  = "sluice-page-login"
)

// login returns the dashboard's authentication, or nil if it requires none.
func (b *Bridge) login() (*dashboard.Login, error) {
	l := &b.config.Dashboard.Login
	if len(l.Core) == 0 && l.Users == "" {
		return nil, nil
	}
	key, err := sessionKey(b.config.Data)
	if err != nil {
		return nil, err
	}
	if l.Users == "" {
		return &dashboard.Login{
			Key: key, Check: b.checkClusterUser, KeepPassword: true,
			Credential: b.clusterSalt, Permissions: b.recheckClusterUser,
		}, nil
	}
	if _, err := device.ReadUsers(l.Users); err != nil {
		return nil, fmt.Errorf("dashboard.login: %w", err)
	}
	hash := func(_ context.Context, user string) (string, error) { return passwordHash(l.Users, user) }
	return &dashboard.Login{Key: key, Check: func(_ context.Context, user, password string) (bool, error) {
		return true, checkFileUser(l.Users, user, password)
	}, Recheck: (&userNames{file: l.Users}).check, Credential: hash}, nil
}

// hostNames returns the public names that the Host header may have if there is no login.
func (d *dashboardConfig) hostNames() []string {
	own, _ := os.Hostname() // "" matches nothing
	listen, _, _ := net.SplitHostPort(d.Listen)
	return slices.Concat([]string{own, listen}, d.Hosts, d.Commands.Hosts)
}

// passwordHash returns "" for a user who is not in the file.
func passwordHash(file, name string) (hash string, err error) {
	users, err := device.ReadUsers(file)
	for _, u := range users {
		if u.Name == name {
			hash = u.Password
		}
	}
	return hash, err
}

// userNames caches the names in a users file until the file changes.
type userNames struct {
	file  string
	mu    sync.Mutex
	watch filewatch.Watch
	names map[string]bool
}

// check returns dashboard.ErrPassword if the file does not list the user.
func (u *userNames) check(name string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	changed, err := u.watch.Changed(u.file)
	if err != nil {
		return fmt.Errorf("read users: %w", err)
	}
	if changed {
		users, err := device.ReadUsers(u.file)
		if err != nil {
			u.watch.Forget()
			return err
		}
		u.names = make(map[string]bool, len(users))
		for _, user := range users {
			u.names[user.Name] = true
		}
	}
	if !u.names[name] {
		return dashboard.ErrPassword
	}
	return nil
}

// sessionKey reads or creates the key in dir. It returns nil if there is no directory.
func sessionKey(dir string) ([]byte, error) {
	if dir == "" {
		return nil, nil
	}
	file := filepath.Join(dir, sessionKeyFile)
	key, err := os.ReadFile(file)
	if !errors.Is(err, fs.ErrNotExist) && len(key) >= sessionKeyBytes {
		return key, err
	}
	key = make([]byte, sessionKeyBytes)
	_, _ = rand.Read(key) // never fails
	if err = os.MkdirAll(dir, 0o700); err == nil {
		err = os.WriteFile(file, key, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("save the dashboard's session key: %w", err)
	}
	return key, nil
}

// checkFileUser reads the file for each login, so that changes need no restart.
func checkFileUser(file, name, password string) error {
	users, err := device.ReadUsers(file)
	if err != nil {
		return err
	}
	if len(users) == 0 {
		return dashboard.ErrPassword
	}
	found, known := users[0], false // an unknown name costs a hash too, so that timing does not reveal it
	for _, u := range users {
		if u.Name == name {
			found, known = u, true
		}
	}
	if !found.HasPassword([]byte(password)) || !known {
		return dashboard.ErrPassword
	}
	return nil
}

// checkClusterUser authenticates to the cluster as the user. Viewing the dashboard requires read permission on one of
// its topics. Acknowledging and silencing require write permission on the alerts topic.
func (b *Bridge) checkClusterUser(ctx context.Context, user, password string) (mayWrite bool, err error) {
	if user == "" || password == "" {
		return false, dashboard.ErrPassword
	}
	return b.clusterPermissions(ctx, user, password, append([]string{stream.AlertTopic}, b.config.Dashboard.Topics...))
}

// recheckClusterUser lists all topics instead of naming some. Otherwise the cluster's audit log would get a denial
// several times a minute for each user who may only view the dashboard.
func (b *Bridge) recheckClusterUser(ctx context.Context, user, password string) (mayWrite bool, err error) {
	return b.clusterPermissions(ctx, user, password, nil)
}

func (b *Bridge) clusterPermissions(
	ctx context.Context, user, password string, names []string,
) (mayWrite bool, err error) {
	topics, err := b.describeTopicsAs(ctx, user, password, names...)
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		return false, dashboard.ErrPassword
	}
	if err != nil {
		return false, fmt.Errorf("authenticate with the cluster: %w", err)
	}
	mayRead := false
	for _, t := range topics {
		if t.Topic == nil || t.ErrorCode != 0 {
			continue
		}
		allowed := func(o kmsg.ACLOperation) bool { return t.AuthorizedOperations&(1<<o) != 0 }
		if *t.Topic == stream.AlertTopic {
			mayWrite = allowed(kmsg.ACLOperationWrite)
		} else if slices.Contains(b.config.Dashboard.Topics, *t.Topic) {
			mayRead = mayRead || allowed(kmsg.ACLOperationRead)
		}
	}
	if !mayRead {
		return false, fmt.Errorf("%w, or %s has no read permission on the dashboard's topics", dashboard.ErrPassword, user)
	}
	return mayWrite, nil
}

// optionsAs returns the options of a client that authenticates as a user of the cluster.
func (b *Bridge) optionsAs(user, password string) ([]kgo.Opt, error) {
	login := client.SASL{Mechanism: loginMechanism, User: user, Password: password}
	return client.Options(b.config.TLS, login, b.logger)
}

// describeTopicsAs returns topics with the operations that a user may perform on them. Without names, it returns
// all topics that the user may describe.
func (b *Bridge) describeTopicsAs(
	ctx context.Context, user, password string, topics ...string,
) ([]kmsg.MetadataResponseTopic, error) {
	options, err := b.optionsAs(user, password)
	if err != nil {
		return nil, err
	}
	kafka, err := client.New(b.config.Dashboard.Login.Core, loginClientID, options, kgo.RequestRetries(1))
	if err != nil {
		return nil, err
	}
	defer kafka.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = true
	for _, topic := range topics {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &topic
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, kafka)
	if err != nil {
		return nil, err
	}
	return resp.Topics, nil
}
