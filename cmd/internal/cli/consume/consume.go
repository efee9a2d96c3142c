package consume

import (
	"bufio"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/registry"
	"sluice/core/admin"
	"sluice/core/payload/decode"
	"sluice/core/payload/display"
)

type options struct {
	cli.Connection
	partitions []int32
	start      string
	group      string
	count      int64
	exit       bool
	format     string
	separator  string
	committed  bool
	strategies []string
	until      string
	decode     string
	delimiter  string
	null       bool
	mappings   string
	sink       func(*kgo.Record) // receives the records, which are then not printed
}

// Command returns `sluice consume`.
func Command() *cobra.Command {
	var o options
	c := &cobra.Command{
		Use: "consume TOPIC...", Short: "Print the records of topics", Args: cli.Args(cobra.MinimumNArgs(1)),
		Example: "  sluice consume readings --from earliest -e\n" +
			"  sluice consume readings --from -2d --until -1d --decode auto\n" +
			"  sluice consume readings -g billing -f '%T %k=%s\\n'\n" +
			"  sluice consume readings -p 0 --from -10 -o json",
		Long: "Print the records of topics as they arrive.\n\n" +
			"--from and --until accept " + admin.PositionHelp + ".\n\n" +
			"--format supports %t topic, %p partition, %o offset, %k key, %s value, %h headers, %T timestamp in ms,\n" +
			"%d date and time, %K and %S key and value length (-1 for null), %R value length as four bytes,\n" +
			"and \\n, \\t, \\r, \\0, \\xNN and %%. With -o json, each record is one line that `produce --json` accepts.\n\n" +
			"Control characters are escaped on a terminal, but not in files and pipes.\n" +
			"The exit code is 0 after Ctrl-C or when the output pipe is closed.",
		RunE: o.run,
	}
	o.AddFlags(c)
	f := c.Flags()
	f.Int32SliceVarP(&o.partitions, "partition", "p", nil, "read only these partitions")
	f.StringVar(&o.start, "from", "",
		"start position; a group's committed offsets take precedence (default latest, or earliest with --group)")
	f.StringVarP(&o.group, "group", "g", "", "consume as a member of this group, and commit offsets")
	f.Int64VarP(&o.count, "count", "n", 0, "exit after this many records")
	f.BoolVarP(&o.exit, "exit", "e", false, "exit at the current end of the topics")
	f.StringVarP(&o.format, "format", "f", "", "output format of a record (default %s and a line feed)")
	f.StringVarP(&o.separator, "key-separator", "K", "", "print the key and this separator before the value")
	f.StringVarP(&o.delimiter, "delimiter", "D", "\n", "delimiter after each record")
	f.BoolVarP(&o.null, "null", "Z", false, "print NULL for a null key or value")
	f.StringVar(&o.decode, "decode", "", "decode values from this format and show them as JSON: "+
		"readings (as the bridge decodes them), cbor, senml (with full names and times), json (for -o json), schema (Avro, "+
		"Protobuf or JSON with a registered schema), or auto to detect the format")
	registry.AddFlag(c)
	f.StringVar(&o.mappings, "mappings", "",
		"file of rules that decode payloads when --decode is readings (default: built-in rules only)")
	f.BoolVar(&o.committed, "read-committed", false, "omit records of open and aborted transactions")
	f.StringVar(&o.until, "until", "", "stop before this offset or time, and exit")
	f.StringSliceVar(&o.strategies, "strategies", defaultStrategies,
		"partition assignment strategies in order of preference; all members of a group must share one")
	return c
}

// Read passes the committed records of a topic to fn, from a position up to the topic's current end.
func Read(c *cobra.Command, conn cli.Connection, topic, from string, fn func(*kgo.Record)) error {
	o := options{Connection: conn, start: from, exit: true, committed: true, strategies: defaultStrategies, sink: fn}
	return o.run(c, []string{topic})
}

func (o *options) run(c *cobra.Command, topics []string) error {
	r, err := o.consumer(c, topics)
	if err != nil {
		return cli.Usage(c, err)
	}
	defer r.close()
	if err := r.open(); err != nil {
		if c.Context().Err() != nil {
			return nil // Ctrl-C, as during consumption
		}
		return err
	}
	err = r.run()
	if o.group != "" && err == nil {
		err = r.leave()
	}
	return err
}

// consumer validates the flags.
func (o *options) consumer(c *cobra.Command, topics []string) (*consumer, error) {
	if o.group != "" && len(o.partitions) > 0 {
		return nil, errors.New("--group and --partition are mutually exclusive: the group assigns the partitions")
	}
	from := o.start
	if from == "" && o.group != "" {
		from = "earliest"
	} else if from == "" {
		from = "latest"
	}
	r := &consumer{options: o, c: c, names: topics}
	var err error
	if r.from, err = admin.ParsePosition(from); err != nil {
		return nil, fmt.Errorf("invalid --from %w", err)
	}
	if o.until != "" {
		until, err := admin.ParsePosition(o.until)
		if err != nil {
			return nil, fmt.Errorf("invalid --until %w", err)
		}
		r.until = &until
	} else if o.exit {
		r.until = &admin.Position{Kind: admin.AtEnd}
	}
	if r.balancers, err = balancersOf(o.strategies); err != nil {
		return nil, err
	}
	if o.mappings != "" && o.decode != "readings" {
		return nil, errors.New("--mappings requires --decode readings")
	}
	mappings, err := decode.Open(o.mappings)
	if err != nil {
		return nil, err
	}
	if o.decode == "auto" || o.decode == "schema" || o.decode == "readings" {
		r.schemas = registry.NewDecoding(c, &o.Connection, mappings)
		r.schemas.Required = r.schemas.Required || o.decode == "schema"
		r.schemas.Patient, mappings = r.until == nil && o.count == 0, r.schemas.Mappings
	}
	decode, err := display.NewDecoder(o.decode, mappings)
	if err != nil {
		return nil, err
	}
	w := c.OutOrStdout()
	r.out = &recordPrinter{
		w: bufio.NewWriter(w), format: o.pieces(), json: cli.WantsJSON(c), terminal: cli.IsTerminal(w),
		decode: decode, failed: r.notDecoded, schemas: display.SchemasOf(mappings),
	}
	if o.null {
		r.out.null = "NULL"
	}
	return r, nil
}

// pieces returns the output format.
func (o *options) pieces() []piece {
	if o.format != "" {
		return parseFormat(o.format)
	}
	out := []piece{{verb: 's'}, {text: cli.Unescape(o.delimiter)}}
	if o.separator != "" {
		out = append([]piece{{verb: 'k'}, {text: cli.Unescape(o.separator)}}, out...)
	}
	return out
}
