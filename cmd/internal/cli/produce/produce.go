package produce

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/cli"
)

type produce struct {
	cli.Connection
	partition int32
	byKey     bool // also for lines of --json that name a partition
	key       string
	separator string
	headers   []string
	codec     string
	acks      string
	json      bool
	null      bool
	whole     bool
	delimiter string

	keys, values encoder
}

// Command returns `sluice produce`.
func Command() *cobra.Command {
	var o produce
	c := &cobra.Command{
		Use:   "produce TOPIC [FILE...]",
		Short: "Produce one record for each line of the given files or of standard input",
		Args:  cli.Args(cobra.MinimumNArgs(1)),
		Example: "  echo 21.5 | sluice produce readings -k sensor-7\n" +
			"  printf 'a:1\\nb:2\\n' | sluice produce readings -K :\n" +
			`  echo '{"device":"a","celsius":21.5}' | sluice produce climate --schema latest` + "\n" +
			`  echo '{"key":"a","value":"1","headers":{"unit":"C"}}' | sluice produce readings --json`,
		RunE: o.run,
	}
	o.AddFlags(c)
	f := c.Flags()
	f.Int32VarP(&o.partition, "partition", "p", -1,
		`partition to write to, unless a --json input line has its own "partition" field. `+
			"To ignore those fields and partition all records by key, pass --partition=-1")
	f.StringVarP(&o.key, "key", "k", "", "key to set on every record")
	f.StringVarP(&o.separator, "key-separator", "K", "",
		"split each input line into key and value at this separator; escape sequences such as \\t are allowed")
	f.StringArrayVarP(&o.headers, "header", "H", nil, "header to add to every record, as name=value (repeatable)")
	f.StringVarP(&o.codec, "compression", "z", "none", "compression codec: none, gzip, snappy, lz4 or zstd")
	f.StringVar(&o.acks, "acks", "all", "producer acks: all, 1 or 0; in Sluice, acks=1 is as durable as acks=all")
	f.BoolVar(&o.json, "json", false,
		`read JSON lines such as {"key":"k","value":"v","headers":{"h":"x"},"partition":0,"timestamp":1769860800000}`)
	f.StringVarP(&o.delimiter, "delimiter", "D", "\n", `text that separates the records in the input, such as \0`)
	f.BoolVarP(&o.null, "null", "Z", false, "send empty values as null (tombstones)")
	f.BoolVar(&o.whole, "whole", false, "send each file as one record")
	o.addSchemaFlags(c)
	return c
}

// Produced is what `produce -o json` prints.
type Produced struct {
	Topic   string `json:"topic"`
	Records int64  `json:"records"`
	Bytes   int64  `json:"bytes"`
}

func (o *produce) run(c *cobra.Command, list []string) error {
	options, err := o.options(c)
	if err != nil {
		return err
	}
	headers, err := headersOf(c, o.headers)
	if err != nil {
		return err
	}
	o.separator, o.delimiter = cli.Unescape(o.separator), cli.Unescape(o.delimiter)
	o.byKey = o.partition < 0 && c.Flags().Changed("partition")
	if err := o.openSchemas(c, list[0]); err != nil {
		return err
	}
	s := &sender{produce: o, c: c, headers: headers, options: options, sent: Produced{Topic: list[0]}}
	defer s.close()
	if err := s.open(); err != nil {
		return err
	}
	if err := s.all(list[1:]); err != nil {
		return fmt.Errorf("produce to %s: %w", list[0], s.withCount(err))
	}
	if cli.WantsJSON(c) {
		return cli.PrintJSON(c, s.sent)
	}
	return nil
}

func (o *produce) options(c *cobra.Command) ([]kgo.Opt, error) {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	codec, ok := codecs[o.codec]
	if !ok {
		return nil, cli.Usage(c, fmt.Errorf("invalid --compression %q: use none, gzip, snappy, lz4 or zstd", o.codec))
	}
	options := []kgo.Opt{
		kgo.ProducerBatchCompression(codec), kgo.AllowAutoTopicCreation(), kgo.BrokerMaxWriteBytes(lineBytesMax + 1<<20),
		kgo.UnknownTopicRetries(4), kgo.MaxBufferedBytes(2 * lineBytesMax), kgo.MaxBufferedRecords(recordsAhead),
	}
	switch o.acks {
	case "all", "-1":
	case "1":
		options = append(options, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case "0":
		options = append(options, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	default:
		return nil, cli.Usage(c, fmt.Errorf("invalid --acks %q: use all, 1 or 0", o.acks))
	}
	if o.partition >= 0 {
		options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	} else {
		options = append(options, kgo.RecordPartitioner(orManual{kgo.StickyKeyPartitioner(nil)}))
	}
	if o.delimiter == "" {
		return nil, cli.Usage(c, errors.New("--delimiter is empty: use --whole to send a file as one record"))
	}
	if o.whole && o.json {
		return nil, cli.Usage(c, errors.New("--whole and --json are mutually exclusive"))
	}
	return options, nil
}

// headersOf reads name=value; a name may come more than once.
func headersOf(c *cobra.Command, list []string) ([]kgo.RecordHeader, error) {
	out := make([]kgo.RecordHeader, 0, len(list))
	for _, item := range list {
		name, value, ok := strings.Cut(item, "=")
		if !ok || name == "" {
			return nil, cli.Usage(c, fmt.Errorf("invalid --header %q: use name=value", item))
		}
		out = append(out, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	return out, nil
}

// orManual takes the record's own partition when it names one.
type orManual struct{ kgo.Partitioner }

func (p orManual) ForTopic(topic string) kgo.TopicPartitioner {
	return orManualTopic{p.Partitioner.ForTopic(topic)}
}

type orManualTopic struct{ kgo.TopicPartitioner }

func (p orManualTopic) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || p.TopicPartitioner.RequiresConsistency(r)
}

func (p orManualTopic) Partition(r *kgo.Record, n int) int {
	if r.Partition >= 0 {
		return int(r.Partition)
	}
	return p.TopicPartitioner.Partition(r, n)
}
