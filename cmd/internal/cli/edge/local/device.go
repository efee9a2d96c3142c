package local

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"sluice/cmd/internal/gateway"
	"sluice/core/systopic"
	"sluice/edge/ingest"

	"github.com/spf13/cobra"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/conf"
	"sluice/edge/device"
)

func deviceCommand(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "device",
		Short: "Add, list, revoke, remove and provision a gateway's devices",
		Long: "Manage the devices that are registered with a gateway. " +
			"The device list is stored in the gateway's data directory.\n" +
			"A running gateway applies changes to its device list within a second.",
	}
	c.AddCommand(deviceAdd(usage), deviceImport(usage), deviceList(usage), deviceRevoke(usage), deviceAdmit(usage),
		deviceRemove(usage), deviceShare(usage), deviceEnrol(usage), deviceClaims(usage), deviceAuthority(usage))
	return c
}

// deviceFlags are the flags that all device commands share.
type deviceFlags struct {
	usage    Usage
	settings *settings
	output   *output
	fleet    bool
}

// deviceStore holds devices: the gateway's database, or the fleet's topic.
type deviceStore interface {
	Add(names []string, lifetime time.Duration, change device.Change) error
	Revoke(names []string, inUsersFile func(name string) bool) error
	Admit(names []string, inUsersFile func(name string) bool) error
	Remove(names []string, inUsersFile func(name string) bool) error
	List() ([]device.Listed, error)
	NewClaim(device.Claim) (token string, err error)
	Claims() ([]device.Claimed, error)
	EndClaims(ids []string) error
}

func newDeviceFlags(c *cobra.Command, usage Usage) *deviceFlags {
	return &deviceFlags{usage: usage, settings: toolSettings(c, "data"), output: outputFlag(c)}
}

// withFleet adds the flag for devices that all gateways share.
func (d *deviceFlags) withFleet(c *cobra.Command) {
	d.settings.show("core")
	c.Flags().BoolVar(&d.fleet, "fleet", false,
		"use the device list that all gateways share, instead of this gateway's own list. The setting devices.topic "+
			"names the shared list's Kafka topic (default "+systopic.Devices+")")
}

// store returns the device store that the command line selects.
func (d *deviceFlags) store(c *cobra.Command) (gateway.Config, deviceStore, error) {
	config, err := d.config(c)
	if err != nil {
		return config, nil, err
	}
	d.fleet = d.fleet || config.Replicated // a device on one server's disk would be unknown after a failover
	if !d.fleet {
		store, err := d.ownStore(c, config)
		return config, store, err
	}
	if len(config.Uplink.Core) == 0 {
		return config, nil, d.usage(c, errors.New("--fleet requires the cluster's address: set --core or uplink.core"))
	}
	return config, &fleetStore{ctx: c.Context(), config: config}, nil
}

// config tolerates an invalid file, because a device must be revocable while another setting is wrong.
func (d *deviceFlags) config(c *cobra.Command) (gateway.Config, error) {
	if err := d.output.check(); err != nil {
		return gateway.Config{}, d.usage(c, err)
	}
	config, err := d.settings.load()
	if err != nil && !errors.Is(err, conf.ErrInvalid) {
		return config, d.usage(c, err)
	}
	return config, nil
}

// open returns the gateway's device store.
func (d *deviceFlags) open(c *cobra.Command) (gateway.Config, device.Store, error) {
	config, err := d.config(c)
	if err != nil {
		return config, device.Store{}, err
	}
	store, err := d.ownStore(c, config)
	return config, store, err
}

func (d *deviceFlags) ownStore(c *cobra.Command, config gateway.Config) (store device.Store, err error) {
	if !hasStarted(config.StateDir()) {
		err = d.beforeFirstStart(c, config.DataDir)
	}
	return device.StoreIn(config.DataDir), err
}

// beforeFirstStart accepts a data directory in which no gateway has run, unless the path may be a mistake: it must come
// from a valid configuration file, or be an existing directory that --data names.
func (d *deviceFlags) beforeFirstStart(c *cobra.Command, dir string) error {
	if _, err := os.Stat(filepath.Join(dir, "buffer")); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("open the data directory: %w (run the command as root or as the gateway's user)", err)
	}
	switch {
	case c.Flags().Changed("data"):
		if _, err := os.Stat(dir); err != nil {
			return fmt.Errorf("cannot find the data directory %s: correct --data, or create it (%w)", dir, err)
		}
	case d.settings.configFile() == "":
		return fmt.Errorf("no gateway data found in %s: specify the gateway's configuration file with -c, "+
			"or its data directory with --data", dir)
	default:
		if _, err := d.settings.load(); err != nil {
			return d.usage(c, err)
		}
	}
	fmt.Fprintf(c.ErrOrStderr(), "note: no gateway has run in %s yet; changes apply when it starts\n", dir)
	return nil
}

// permissionFlags are the flags for a device's permissions and rate limits.
type permissionFlags struct {
	device.Rights
	device.Limits
}

func (a *permissionFlags) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringArrayVar(&a.Publish, "publish", nil,
		"MQTT topic filter that the device may publish to; "+
			"${user} and ${client} stand for its user name and client id (default: "+
			"the gateway setting devices.publish)")
	f.StringArrayVar(&a.Subscribe, "subscribe", nil,
		"MQTT topic filter that the device may subscribe to (default: the gateway setting devices.subscribe)")
	f.IntVar(&a.MessagesPerSecond, "messages-per-second", 0,
		"maximum messages per second that the device may send (default: the gateway setting devices.limits)")
	f.Int64Var(&a.BytesPerSecond, "bytes-per-second", 0,
		"maximum bytes per second that the device may send (default: the gateway setting devices.limits)")
	f.IntVar(&a.MessageBytes, "message-bytes", 0,
		"maximum size in bytes of a message from the device (default: the gateway setting devices.limits)")
}

// warn prints the filters that are valid, but probably not what was meant.
func (a *permissionFlags) warn(c *cobra.Command) {
	for _, filter := range slices.Concat(a.Publish, a.Subscribe) {
		if err := ingest.CheckAsterisk(filter); err != nil {
			fmt.Fprintln(c.ErrOrStderr(), "warning:", err)
		}
	}
}

// change applies the flags that were given to a device. An existing device keeps the permission whose flag is absent,
// also if it had that from the gateway's defaults.
func (a *permissionFlags) change(c *cobra.Command, d *device.Device, defaults device.Rights) error {
	f := c.Flags()
	if f.Changed("publish") || f.Changed("subscribe") {
		if exists(d) && len(d.Publish)+len(d.Subscribe) == 0 {
			d.Publish, d.Subscribe = defaults.Publish, defaults.Subscribe
			if len(d.Publish)+len(d.Subscribe) == 0 {
				d.Publish, d.Subscribe = []string{"#"}, []string{"#"}
			}
		}
		isEmpty := func(filter string) bool { return filter == "" }
		if f.Changed("publish") {
			d.Publish = slices.DeleteFunc(slices.Clone(a.Publish), isEmpty)
		}
		if f.Changed("subscribe") {
			d.Subscribe = slices.DeleteFunc(slices.Clone(a.Subscribe), isEmpty)
		}
		if len(d.Publish)+len(d.Subscribe) == 0 {
			return fmt.Errorf("cannot remove all topic filters from the device %q, "+
				"because it would then get the default permissions: keep at least one filter, or revoke the device",
				d.Name)
		}
	}
	for name, set := range map[string]func(){
		"messages-per-second": func() { d.Limits.MessagesPerSecond = a.MessagesPerSecond },
		"bytes-per-second":    func() { d.Limits.BytesPerSecond = a.BytesPerSecond },
		"message-bytes":       func() { d.Limits.MessageBytes = a.MessageBytes },
	} {
		if f.Changed(name) {
			set()
		}
	}
	return nil
}

// exists reports whether the device that a [device.Change] receives was already stored.
func exists(d *device.Device) bool {
	return d.ChangedMs != 0 || d.Password != "" || len(d.Certificates)+len(d.Publish)+len(d.Subscribe) > 0
}

// revokedByName reports for each stored device whether it is revoked, which a [device.Change] cannot see.
func revokedByName(store deviceStore) (map[string]bool, error) {
	known, err := store.List()
	revoked := map[string]bool{}
	for _, d := range known {
		revoked[d.Name] = d.Revoked
	}
	return revoked, err
}

// addResult is the output for one added device. It is the only place where a generated password appears.
type addResult struct {
	Name        string `json:"name"`
	Password    string `json:"password,omitempty"`
	Certificate string `json:"certificate,omitempty"`
	Key         string `json:"key,omitempty"`
	device.Rights

	chain, secret []byte // contents of the two files
	isNew         bool   // the device did not exist before
}

func deviceAdd(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "add NAME...",
		Short: "Create or update the logins of devices",
		Long: "To give a device a name or a place, see `sluice device`.\n" +
			"This command creates or updates logins. A new device gets a generated password, which is printed only once.\n" +
			"Adding a revoked device restores its access, with a new password.\n" +
			"With --certificate DIR, the device gets a client certificate and key (DIR/NAME.pem, " +
			"DIR/NAME.key), not a password.\n" +
			"When you update a device, any setting that you do not specify keeps its current value.\n" +
			"To remove a device's permission to subscribe, pass an empty value: --subscribe ''.",
		Example: "  sluice-edge device add pump-7 --publish 'plant/${user}/#'\n" +
			"  sluice-edge device add pump-8 pump-9 --certificate keys  # write their certificates to the " +
			"directory keys",
	}
	d := newDeviceFlags(c, usage)
	d.withFleet(c)
	var permissions permissionFlags
	permissions.flags(c)
	certificates := c.Flags().String("certificate", "",
		"issue a client certificate, and write it and its key to this directory")
	passwordFile := c.Flags().String("password-file", "",
		"file that contains the device's password, or - for standard input (default: a generated password)")
	noPassword := c.Flags().Bool("no-password", false,
		"give the device no password, because it authenticates with a token or with a certificate from an external CA")
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return usage(c, errors.New("NAME is missing"))
		}
		config, store, err := d.store(c)
		if err != nil {
			return err
		}
		hash, err := readPassword(c, *passwordFile)
		if err != nil {
			return err
		}
		permissions.warn(c)
		revoked, err := revokedByName(store)
		if err != nil {
			return err
		}
		var out []addResult
		if err := store.Add(args, config.Devices.CertificateLifetime,
			func(one *device.Device, issue device.Issue) error {
				a := addResult{Name: one.Name, isNew: !exists(one)}
				if err := permissions.change(c, one, config.Devices.Rights); err != nil {
					return err
				}
				a.Rights = one.Rights
				switch {
				case *certificates != "":
					if a.chain, a.secret, err = issue(one); err != nil {
						return err
					}
					a.Certificate, a.Key = filepath.Join(*certificates, one.Name+".pem"),
						filepath.Join(*certificates, one.Name+".key")
				case *noPassword:
					one.Password = ""
				case hash == "" && one.Password == "" && len(one.Certificates) == 0:
					// An existing device stays without a password, unless --no-password=false asks for one.
					if a.isNew || revoked[one.Name] || c.Flags().Changed("no-password") {
						a.Password, one.Password = device.NewPassword()
					}
				}
				if hash != "" {
					one.Password = hash
				}
				out = append(out, a)
				return a.write()
			}); err != nil {
			return err
		}
		defer d.backUp(c, config)
		return d.output.print(c, out, func(w io.Writer) {
			for _, a := range out {
				fmt.Fprintln(w, a.text())
			}
		})
	}
	return c
}

// write saves the certificate and key. It runs before the device is stored, so that no issued key is lost.
func (a *addResult) write() error {
	if a.Certificate == "" {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(a.Key), 0o700); err != nil {
		return fmt.Errorf("write certificate: %w", err)
	}
	if err := os.WriteFile(a.Key, a.secret, 0o600); err != nil {
		return fmt.Errorf("write key: %w", err)
	}
	if err := os.WriteFile(a.Certificate, a.chain, 0o644); err != nil {
		return fmt.Errorf("write certificate: %w", err)
	}
	return nil
}

func (a *addResult) text() string {
	switch {
	case a.Password != "":
		return fleet.Plain(a.Name) + ": password " + a.Password
	case a.Certificate != "":
		return fleet.Plain(a.Name) + ": certificate " + a.Certificate + ", key " + a.Key
	}
	if a.isNew {
		return fleet.Plain(a.Name) + ": added"
	}
	listed := device.Listed{Rights: a.Rights}
	return fmt.Sprintf("%s: changed; may publish to: %s; may subscribe to: %s", fleet.Plain(a.Name),
		filters(listed, a.Publish), filters(listed, a.Subscribe))
}

// readPassword returns the hash of the password in a file, or "" if no file is named.
func readPassword(c *cobra.Command, file string) (string, error) {
	if file == "" {
		return "", nil
	}
	in := c.InOrStdin()
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", fmt.Errorf("read password: %w", err)
		}
		defer func() { _ = f.Close() }()
		in = f
	}
	password, err := passwordLine(in)
	if err != nil {
		return "", err
	}
	conf.WarnOfBOM(c.ErrOrStderr(), "the password file", password)
	return device.HashChosen(password), nil
}

func deviceList(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "List the registered devices (not the accounts in the gateway's users file)",
		Args:    noArguments(usage),
		Example: "  sluice-edge device list -c edge.yaml",
	}
	d := newDeviceFlags(c, usage)
	d.withFleet(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		_, store, err := d.store(c)
		if err != nil {
			return err
		}
		list, err := store.List()
		if err != nil {
			return err
		}
		return d.output.print(c, list, func(w io.Writer) {
			if len(list) == 0 {
				fmt.Fprintln(w, "no devices")
				return
			}
			t := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
			fmt.Fprintln(t, "NAME\tAUTHENTICATION\tPUBLISHES\tSUBSCRIBES\tSCOPE\tCHANGED\tCERTIFICATE EXPIRES")
			for _, one := range list {
				fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", fleet.Plain(one.Name), authMethods(one),
					filters(one, one.Publish), filters(one, one.Subscribe), scope(one),
					one.Changed.Format(time.RFC3339), expiry(one))
			}
			_ = t.Flush() // w is a buffer
		})
	}
	return c
}

func authMethods(d device.Listed) string {
	var ways []string
	if d.Password {
		ways = append(ways, "password")
	}
	if d.Certificates > 0 {
		ways = append(ways, "certificate")
	}
	switch {
	case d.Revoked:
		return "revoked"
	case len(ways) == 0:
		return "token or certificate"
	}
	return strings.Join(ways, ", ")
}

func expiry(d device.Listed) string {
	switch {
	case d.Certificates == 0:
		return "-"
	case d.Expires.IsZero():
		return "unknown"
	case d.Expires.Before(time.Now()):
		return d.Expires.Format(time.RFC3339) + " (expired)"
	}
	return d.Expires.Format(time.RFC3339)
}

func scope(d device.Listed) string {
	switch {
	case d.Waiting:
		return "all gateways (a change made on this gateway is not synchronised yet)"
	case d.Fleet:
		return "all gateways"
	}
	return "this gateway"
}

func filters(d device.Listed, list []string) string {
	switch {
	case len(list) > 0:
		return fleet.Plain(strings.Join(list, " "))
	case len(d.Publish)+len(d.Subscribe) > 0:
		return "nothing"
	}
	return "default"
}
