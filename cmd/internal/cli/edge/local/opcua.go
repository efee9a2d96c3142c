package local

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
	"golang.org/x/term"

	"sluice/core/payload"
	"sluice/edge"
	"sluice/edge/backup"
)

// listedMax limits the omitted nodes that browse names.
const listedMax = 10

func opcuaCommand(usage Usage) *cobra.Command {
	c := &cobra.Command{Use: "opcua", Short: "Browse an OPC UA server, and test a point list", Args: noArguments(usage)}
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	c.AddCommand(opcuaBrowseCommand(usage), opcuaReadCommand(usage))
	return c
}

// opcuaTarget is the server of a command: a URL with flags, or an entry of the gateway's configuration.
type opcuaTarget struct {
	command  *cobra.Command
	usage    Usage
	settings *settings
	server   edge.OPCUAServer
	dataDir  string
}

// opcuaFlags describe a connection. They apply only with a URL.
var opcuaFlags = []string{"trust", "security", "policy", "user", "password-file", "cert", "key", "timeout"}

func newOPCUATarget(c *cobra.Command, usage Usage) *opcuaTarget {
	t := &opcuaTarget{command: c, usage: usage, settings: toolSettings(c, "data")}
	s, f := &t.server, c.Flags()
	f.StringVar(&s.Trust, "trust", "",
		"the server's certificate as sha256:FINGERPRINT, or a file with it or its CA (default: ask on the terminal)")
	f.StringVar(&s.Security, "security", "", "encrypt, sign or none (default encrypt)")
	f.StringVar(&s.Policy, "policy", "", "security policy, such as Basic256Sha256 (default: any current one)")
	f.StringVar(&s.User, "user", "", "user name at the server (default: anonymous)")
	f.StringVar(&s.PasswordFile, "password-file", "", "file that contains the user's password")
	f.StringVar(&s.Cert, "cert", "", "client certificate (PEM) (default: generated in the data directory)")
	f.StringVar(&s.Key, "key", "", "private key (PEM) of the client certificate")
	f.DurationVar(&s.Timeout, "timeout", 0, "how long to wait for each response (default 10s)")
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) > 1 {
			return usage(c, fmt.Errorf("unexpected argument %q", args[1]))
		}
		return nil
	}
	return t
}

// choose completes the server. Without an argument, it is the only one in the configuration.
func (t *opcuaTarget) choose(args []string) error {
	config, err := t.settings.load()
	if err != nil {
		return err
	}
	t.dataDir = config.DataDir
	name := strings.Join(args, "")
	i := slices.IndexFunc(config.OPCUA, func(s edge.OPCUAServer) bool {
		return s.Name == name || name == "" && len(config.OPCUA) == 1
	})
	switch {
	case strings.Contains(name, "://") && t.server.Points == "":
		return t.usage(t.command, errors.New("--points is required with a URL"))
	case strings.Contains(name, "://"):
		t.server.URL = name
		t.server.Name = cmp.Or(t.server.Name, strings.TrimSuffix(filepath.Base(t.server.Points), ".csv"))
	case i < 0:
		return t.usage(t.command, errors.New("expected a URL such as opc.tcp://192.168.1.30:4840, "+
			"or the name of an OPC UA server in the gateway's configuration"))
	case slices.ContainsFunc(opcuaFlags, t.command.Flags().Changed):
		return t.usage(t.command, errors.New("connection flags require a URL; a named server uses its settings"))
	default:
		points := t.server.Points
		t.server = config.OPCUA[i]
		t.server.Points = cmp.Or(points, t.server.Points)
	}
	if err := t.server.Validate(); err != nil {
		return t.usage(t.command, err)
	}
	return nil
}

// run calls use, and again if the operator confirms a certificate that is not trusted yet.
func (t *opcuaTarget) run(use func() error) error {
	err := use()
	var untrusted interface {
		Certificate() (subject, trust string)
	}
	if errors.As(err, &untrusted) && t.server.Trust == "" {
		subject, trust := untrusted.Certificate()
		if !confirmTrust(t.command, subject, trust) {
			err = fmt.Errorf("the server's certificate %q is not trusted; "+
				"if the server shows the same fingerprint, repeat the command with --trust %s", subject, trust)
		} else {
			t.server.Trust = trust
			err = use()
		}
	}
	if invalid := interface{ InvalidList() }(nil); errors.As(err, &invalid) {
		return invalidMap{err}
	}
	generated, _ := filepath.Glob(filepath.Join(t.dataDir, "opcua-client.*"))
	for _, file := range generated { // the gateway has its own user
		err = cmp.Or(err, backup.InheritOwner(file))
	}
	return err
}

func confirmTrust(c *cobra.Command, subject, trust string) bool {
	if in, ok := c.InOrStdin().(*os.File); ok && !term.IsTerminal(int(in.Fd())) {
		return false
	}
	_, _ = fmt.Fprintf(c.ErrOrStderr(), "The server's certificate is %q,\nwith the fingerprint %s.\n"+
		"Does the server show the same fingerprint? [y/N] ", subject, trust)
	answer, _ := bufio.NewReader(c.InOrStdin()).ReadString('\n') // no answer is no
	return slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer)))
}

func opcuaBrowseCommand(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "browse URL|NAME --points FILE",
		Short: "Write a point list with the variables of an OPC UA server",
		Long: "Write a point list with the names, units and states of an OPC UA server's variables.\n" +
			"The command writes nothing to the server, overwrites no file, and needs no running gateway.\n" +
			"It prints the gateway's settings for the server, or saves them with --save.\n\n" +
			"The exit code is 1 if a part of the server could not be browsed.",
		Example: "  sluice-edge opcua browse opc.tcp://192.168.1.30:4840 --points press.csv --save edge.yaml",
	}
	t, f := newOPCUATarget(c, usage), c.Flags()
	f.StringVar(&t.server.Points, "points", "", "new CSV file for the point list (required)")
	f.StringVar(&t.server.Name, "name", "", "device name in the settings (default: the name of the --points file)")
	root := f.String("root", "", "node id below which to browse (default: the Objects folder)")
	save := f.String("save", "", "new configuration file for a gateway that collects these points")
	output := outputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if t.server.Points == "" {
			return usage(c, errors.New("--points is required"))
		}
		if err := output.check(); err != nil {
			return usage(c, err)
		}
		if err := cmp.Or(t.choose(args), checkNew(t.server.Points), checkNew(*save)); err != nil {
			return err
		}
		return t.run(func() error { return t.browse(*root, *save, *output) })
	}
	return c
}

func checkNew(file string) error {
	if _, err := os.Stat(file); file != "" && !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, fmt.Errorf("%s exists: remove it, or choose another name", file))
	}
	return nil
}

func (t *opcuaTarget) browse(root, save string, o output) error {
	listing, err := t.server.Browse(t.command.Context(), t.dataDir, root)
	if err != nil {
		return err
	}
	if listing.Points == 0 {
		return fmt.Errorf("found no readable variables: check --root and the user's permissions; omitted: %q",
			slices.Concat(listing.Unreadable, listing.Unsupported[:min(listedMax, len(listing.Unsupported))]))
	}
	settings, err := t.settingsText(save != "" || t.settings.configFile() == "")
	if err == nil {
		err = os.WriteFile(t.server.Points, listing.CSV, 0o644)
	}
	if err == nil && save != "" {
		err = os.WriteFile(save, settings, 0o644)
	}
	if err != nil {
		return err
	}
	err = o.print(t.command, map[string]any{
		"points": listing.Points, "settings": string(settings),
		"unsupported": listing.Unsupported, "unreadable": listing.Unreadable,
	}, func(w io.Writer) {
		_, _ = fmt.Fprintf(w, "wrote %d points to %s\n", listing.Points, t.server.Points)
		if n := len(listing.Unsupported); n > 0 {
			_, _ = fmt.Fprintf(w, "omitted %d variables, such as %q\n", n, listing.Unsupported[:min(n, listedMax)])
		}
		if save != "" {
			_, _ = fmt.Fprintf(w, "wrote the gateway's settings to %s\n", save)
		} else {
			_, _ = fmt.Fprintf(w, "add this to the gateway's configuration:\n\n%s", settings)
		}
	})
	if n := len(listing.Unreadable); err == nil && n > 0 {
		err = fmt.Errorf("%d nodes could not be browsed, such as %q", n, listing.Unreadable[:min(n, listedMax)])
	}
	return err
}

// settingsText has absolute paths. For a new gateway, it also has the data directory with the certificate that the
// server has accepted; an existing file would have that key twice.
func (t *opcuaTarget) settingsText(newGateway bool) ([]byte, error) {
	file := struct {
		DataDir string             `yaml:"dataDir,omitempty"`
		OPCUA   []edge.OPCUAServer `yaml:"opcua"`
	}{t.dataDir, []edge.OPCUAServer{t.server}}
	if !newGateway {
		file.DataDir = ""
	}
	s := &file.OPCUA[0]
	for _, path := range []*string{&file.DataDir, &s.Points, &s.Trust, &s.PasswordFile, &s.Cert, &s.Key} {
		if *path == "" || strings.HasPrefix(strings.ToLower(*path), "sha256:") {
			continue
		}
		var err error
		if *path, err = filepath.Abs(*path); err != nil {
			return nil, err
		}
	}
	return yaml.Marshal(file)
}

func opcuaReadCommand(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "read [URL --points FILE | NAME]",
		Short: "Read all points of an OPC UA point list once and print their values",
		Long: "Read all points of a point list from an OPC UA server once, and print their values.\n" +
			"The command writes nothing to the server, and needs no running gateway.\n" +
			"NAME is a server in the gateway's configuration; omit it if there is only one.\n\n" +
			"The exit code is 0 if all values were read, 1 if any read failed, " +
			"and 2 for invalid usage or an invalid point list.",
		Example: "  sluice-edge opcua read -c edge.yaml\n" +
			"  sluice-edge opcua read opc.tcp://192.168.1.30:4840 --points press.csv --trust server.der",
	}
	t := newOPCUATarget(c, usage)
	c.Flags().StringVar(&t.server.Points, "points", "", "CSV file of the point list (required with a URL)")
	output := outputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := output.check(); err != nil {
			return usage(c, err)
		}
		if err := t.choose(args); err != nil {
			return err
		}
		return t.run(func() error { return t.read(*output) })
	}
	return c
}

// opcuaPoint is a value as the command prints it.
type opcuaPoint struct {
	Name    string    `json:"name"`
	Node    string    `json:"node"`
	Value   any       `json:"value"`
	Unit    string    `json:"unit,omitempty"`
	Time    time.Time `json:"time"`
	Quality string    `json:"quality"`
	Error   string    `json:"error,omitempty"`
}

func (t *opcuaTarget) read(o output) error {
	samples, err := t.server.Read(t.command.Context(), t.dataDir)
	if err != nil {
		return err
	}
	points, failed, first := make([]opcuaPoint, len(samples)), 0, ""
	for i, s := range samples {
		points[i] = opcuaPoint{s.Measure, s.Node, nil, s.Unit, s.At().UTC(), cmp.Or(s.Quality, "good"), s.Problem}
		if s.Problem != "" {
			failed, first = failed+1, cmp.Or(first, s.Measure+": "+s.Problem)
		} else {
			points[i].Value = jsonValue(s.Value)
		}
	}
	err = o.print(t.command, map[string]any{"points": points}, func(w io.Writer) {
		table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		_, _ = fmt.Fprintln(table, "NAME\tVALUE\tUNIT\tTIME\tQUALITY")
		for _, p := range points {
			value, quality := fmt.Sprint(p.Value), p.Quality
			if p.Error != "" {
				value, quality = "-", "bad: "+p.Error
			} else if text, ok := p.Value.(string); ok {
				value = strconv.Quote(text)
			}
			_, _ = fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n",
				p.Name, value, p.Unit, p.Time.Format(time.RFC3339), quality)
		}
		_ = table.Flush()
	})
	if err == nil && failed > 0 {
		err = fmt.Errorf("%d of %d values in the point list could not be read; %s", failed, len(points), first)
	}
	return err
}

func jsonValue(v payload.Value) any {
	switch v.Kind() {
	case payload.Text:
		return v.String()
	case payload.Boolean:
		return v == payload.Bool(true)
	case payload.Integer:
		return json.Number(v.Numeral())
	}
	f, _ := v.Float()
	numeral, _ := json.Marshal(f) // finite; unlike Numeral, it has no exponent for a million
	return json.Number(numeral)
}
