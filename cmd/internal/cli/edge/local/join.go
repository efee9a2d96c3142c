package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"sluice/bridge/client"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/gateway"
	"sluice/cmd/internal/gateway/identity"
	"sluice/core/enrol"
	"sluice/core/secret"
	"sluice/core/vfs"
	"sluice/core/wait"
)

const (
	// joinTimeout allows for a modem that is still connecting, and for a cluster that is starting.
	joinTimeout = 2 * time.Minute
	// The pause between attempts doubles between these.
	joinPauseMin, joinPauseMax = 500 * time.Millisecond, 10 * time.Second
)

const joinLong = `Create a key on this host, obtain a certificate, and write the gateway's configuration.

ADDRESS is HOST:PORT of a node's listener for client certificates; the port defaults to 9092.
Create the token with 'sluice gateways token'. The running gateway renews its certificate by itself.

The command keeps the other settings of an existing configuration file, and may be repeated after any failure.
A gateway that has never run and has no users also gets TLS listeners for devices, and the user "device".`

type joinOptions struct {
	token, tokenFile, name, file, data string
	proxy                              client.Proxy
	timeout                            time.Duration

	fs       vfs.FS
	uplink   gateway.Uplink // for its network and keys
	hostName string
}

// Join does the work of `sluice-edge join` for a simulation, with the network and the keys of uplink. It writes to fs,
// but reads the configuration file from the operating system. The file's path must be absolute.
func Join(ctx context.Context, fs vfs.FS, uplink gateway.Uplink, file, address string, token enrol.Token) error {
	o := joinOptions{file: file, timeout: joinTimeout, fs: fs, uplink: uplink}
	f, err := openJoinFile(&o, file)
	if err == nil {
		_, err = o.join(ctx, f, address, token)
	}
	return err
}

func joinCommand(usage Usage) *cobra.Command {
	o := joinOptions{fs: vfs.OS}
	c := &cobra.Command{
		Use: "join ADDRESS", Short: "Join a cluster with a token: obtain a certificate and write the configuration",
		Long: joinLong,
		Example: "  sudo sluice-edge join core-1:9092 --token sluice1.…\n" +
			"  sudo sluice-edge join core-1:9092 --token-file token --name pump-7 --proxy http://proxy:3128",
	}
	f := c.Flags()
	f.StringVar(&o.token, "token", "", "join token")
	f.StringVar(&o.tokenFile, "token-file", "", "file that contains the join token")
	f.StringVar(&o.name, "name", "", "name of the gateway (default: the configured one, the token's, or the host name)")
	f.StringVarP(&o.file, "config", "c", packagedConfig, "configuration file to write")
	f.StringVar(&o.data, "data", "", "data directory (default: the configured one, or data beside a new file)")
	f.StringVar(&o.proxy.URL, "proxy", "", "HTTP proxy, as http://HOST:PORT")
	f.StringVar(&o.proxy.User, "proxy-user", "", "user name for the proxy")
	f.StringVar(&o.proxy.PasswordFile, "proxy-password-file", "", "file that contains the proxy's password")
	f.DurationVar(&o.timeout, "timeout", joinTimeout, "how long to retry while the cluster is unreachable")
	output := outputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) != 1 {
			return usage(c, errors.New("give one argument: the address of a node, such as core-1:9092"))
		}
		address := withKafkaPort(args[0])
		token, err := o.readToken()
		if err := cmp.Or(err, conf.CheckAddress("ADDRESS", address), output.check()); err != nil {
			return usage(c, err)
		}
		path, err := filepath.Abs(o.file)
		if err != nil {
			return err
		}
		if target, err := filepath.EvalSymlinks(path); err == nil {
			path = target
		}
		file, err := openJoinFile(&o, path)
		if err != nil {
			return usage(c, err)
		}
		o.hostName, _ = os.Hostname() // the cluster reports an empty name
		result, err := o.join(c.Context(), file, address, token)
		if err != nil {
			return err
		}
		return output.print(c, result, result.print)
	}
	return c
}

// withKafkaPort accepts a host, and a URL.
func withKafkaPort(address string) string {
	if _, rest, isURL := strings.Cut(address, "://"); isURL {
		address = strings.TrimSuffix(rest, "/")
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		return net.JoinHostPort(strings.Trim(address, "[]"), "9092")
	}
	return address
}

func (o *joinOptions) readToken() (_ enrol.Token, err error) {
	if (o.token == "") == (o.tokenFile == "") {
		return enrol.Token{}, errors.New("give either --token or --token-file: `sluice gateways token` creates one")
	}
	text := o.token
	if o.tokenFile != "" {
		if text, err = secret.ReadFile(o.tokenFile); err != nil {
			return enrol.Token{}, err
		}
	}
	return enrol.ParseToken(text)
}

type joinResult struct {
	Name           string `json:"name"`
	Config         string `json:"config"`
	DevicePassword string `json:"device_password_file,omitempty"`
}

func (r joinResult) print(w io.Writer) {
	_, _ = fmt.Fprintf(w, "The gateway %s has joined. Start or restart it with the configuration %s.\n", r.Name, r.Config)
	if r.DevicePassword != "" {
		_, _ = fmt.Fprintf(w, "Devices authenticate as \"device\", with the password in %s.\n", r.DevicePassword)
	}
}

func (o *joinOptions) join(ctx context.Context, f *joinFile, address string, token enrol.Token) (joinResult, error) {
	if err := o.fs.MkdirAll(f.dataDir); err != nil {
		return joinResult{}, fmt.Errorf("create the data directory: %w", err)
	}
	info, err := os.Stat(f.dataDir)
	if err != nil {
		return joinResult{}, err
	}
	owner := info.Sys().(*syscall.Stat_t)
	o.uplink.Core, o.uplink.TLS, o.uplink.Proxy = []string{address}, f.tls(), f.proxy
	var response enrol.Response
	if err := actAs(int(owner.Uid), int(owner.Gid), func() (err error) {
		response, err = o.obtain(ctx, o.uplink.Identity(o.fs), token, cmp.Or(o.name, f.config.Name))
		return err
	}); err != nil {
		return joinResult{}, err
	}
	var result joinResult
	err = actAs(0, int(owner.Gid), func() (err error) {
		result, err = f.write(response)
		return err
	})
	return result, err
}

// obtain retries until the cluster decides.
func (o *joinOptions) obtain(
	ctx context.Context, id *identity.Identity, token enrol.Token, name string,
) (enrol.Response, error) {
	deadline := time.Now().Add(o.timeout)
	for pause := wait.Backoff(0); ; {
		response, err := id.Join(ctx, token, name, o.hostName)
		refused, decided := errors.AsType[identity.RefusedError](err)
		switch {
		case err == nil:
			return response, nil
		case refused.Pending:
			return response, fmt.Errorf("%w; then run this command again", err)
		case decided, errors.Is(err, identity.ErrUntrusted), errors.Is(err, identity.ErrNotOffered),
			vfs.Inaccessible(err), time.Now().After(deadline), !wait.Sleep(ctx, pause.Next(joinPauseMin, joinPauseMax)):
			return response, fmt.Errorf("join the cluster: %w", err)
		}
	}
}

// actAs calls fn with another effective user and group, if the process is root's. The service can then use the files
// that fn creates, and cannot make root write through a link in its data directory.
func actAs(uid, gid int, fn func() error) (err error) {
	if os.Geteuid() != 0 || uid == 0 && gid == os.Getegid() {
		return fn()
	}
	defer func(group int) { err = errors.Join(err, syscall.Seteuid(0), syscall.Setegid(group)) }(os.Getegid())
	if err := cmp.Or(syscall.Setegid(gid), syscall.Seteuid(uid)); err != nil {
		return fmt.Errorf("switch to the owner of the data directory: %w", err)
	}
	defer syscall.Umask(syscall.Umask(0o027))
	return fn()
}
