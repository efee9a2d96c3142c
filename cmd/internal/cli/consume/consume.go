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
		Example: "  sluice consume readings --from earliest -e  # print all existing records, then exit\n" +
			"  sluice consume readings --from -2d --until -1d --decode auto  # from two days ago until one day ago\n" +
			"  sluice consume readings -g billing -f '%T %k=%s\\n'  # print the timestamp, key and value\n" +
			"  sluice consume readings -p 0 --from -10 -o json  # start with the last 10 records of partition 0",
		Long: "Print the records of topics as they arrive.\n\n" +
			"--from and --until each take a position in a partition, such as an offset or a time.\n" +
			admin.PositionHelp + "\n\n" +
			"In --format, %t is the topic, %p the partition, %o the offset, %k the key, " +
			"%s the value and %h the headers.\n" +
			"In --format, %T is the record's timestamp in milliseconds, " +
			"and %d is that timestamp as a date and time.\n" +
			"In --format, %K is the length of the key and %S the length of the value; both are -1 for null.\n" +
			"In --format, %R is the length of the value as a binary, big-endian 32-bit integer.\n" +
			"The --format template also accepts the escape sequences \\n, \\t, \\r, \\0 and \\xNN, " +
			"and %% for a percent sign.\n" +
			"With -o json, each record is printed as one line of JSON, " +
			"which `sluice produce --json` accepts as input.\n\n" +
			"Use --decode cbor to convert CBOR values to JSON.\n" +
			"Use --decode senml to print SenML (RFC 8428) values as JSON, " +
			"with base names and relative times resolved.\n" +
			"Use --decode schema to convert Avro, Protobuf and JSON Schema values to JSON " +
			"with the schema registry.\n" +
			"Use --decode readings to extract the sensor readings from each value, as the dashboard does, " +
			"and print them as JSON.\n" +
			"Use --decode json to parse values as JSON, so that -o json prints them as nested JSON instead of " +
			"as strings.\n" +
			"Use --decode auto to detect the format of each value.\n\n" +
			"Control characters in records are escaped when the output is a terminal, " +
			"but not when it is a file or a pipe.\n" +
			"The exit code is 0 after Ctrl-C or when the output pipe is closed.",
		RunE: o.run,
	}
	o.AddFlags(c)
	f := c.Flags()
	f.Int32SliceVarP(&o.partitions, "partition", "p", nil, "read only these partitions")
	f.StringVar(&o.start, "from", "",
		"offset or time at which to start, unless the group has committed offsets (default: latest, "+
			"or earliest with --group)")
	f.StringVarP(&o.group, "group", "g", "", "consume as a member of this group, and commit offsets")
	f.Int64VarP(&o.count, "count", "n", 0, "exit after this many records")
	f.BoolVarP(&o.exit, "exit", "e", false, "exit after the last existing record, instead of waiting for new records")
	f.StringVarP(&o.format, "format", "f", "",
		"template for printing each record, such as '%k=%s' for key=value (default: the value and a newline)")
	f.StringVarP(&o.separator, "key-separator", "K", "", "print each record as its key, this separator, and its value")
	f.StringVarP(&o.delimiter, "delimiter", "D", "\n", "text to print after each record")
	f.BoolVarP(&o.null, "null", "Z", false, "print NULL for a null key or value")
	f.StringVar(&o.decode, "decode", "",
		"convert record values to JSON from this format: cbor, senml, json, schema (uses the schema registry), "+
			"readings (extracts sensor readings) or auto (detects the format)")
	registry.AddFlag(c)
	f.StringVar(&o.mappings, "mappings", "",
		"file of rules for extracting sensor readings from record values; used with '--decode readings' (default: "+
			"built-in rules only)")
	f.BoolVar(&o.committed, "read-committed", false, "omit records of open and aborted transactions")
	f.StringVar(&o.until, "until", "", "exit on reaching this offset or time (exclusive)")
	f.StringSliceVar(&o.strategies, "strategies", defaultStrategies,
		"partition assignment strategies in order of preference; "+
			"the members of a group need at least one strategy in common")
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
