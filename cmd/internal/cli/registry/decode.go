package registry

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/reading"
	client "sluice/bridge/registry"
	"sluice/cmd/internal/cli"
	"sluice/core/hint"
	"sluice/core/payload/decode"
	"sluice/core/payload/framed"
	"sluice/core/serde"
	"sluice/core/wait"
)

// retryInterval separates two attempts to reach the registry.
const retryInterval = time.Second

const unavailableHint = "give the registry's URL with --registry; " +
	"a node that has schemaRegistry.listen set prints the URL at startup"

// Decoding lets a command decode records that name a schema. It contacts the registry only when it meets one.
type Decoding struct {
	// Mappings decode such records after Await.
	Mappings *decode.Source
	// Required says that there is a registry. Otherwise the default address is only tried, because a binary payload can
	// look like such a record on a cluster without a registry.
	Required bool
	// Patient makes Await wait for the registry without the limit of --timeout.
	Patient bool

	c       *cobra.Command
	timeout time.Duration
	open    func() (*client.Client, error)
	absent  bool
}

// NewDecoding needs a command with AddFlag.
func NewDecoding(c *cobra.Command, conn *cli.Connection, mappings *decode.Source) *Decoding {
	given, _ := c.Flags().GetStringSlice("registry")
	d := &Decoding{c: c, timeout: conn.Timeout, Required: len(given) > 0}
	d.open = sync.OnceValues(func() (*client.Client, error) {
		server, err := NewClient(c, conn)
		return client.New(server), err
	})
	d.Mappings = mappings.WithSchemas(framed.New(d))
	return d
}

// ByID implements framed.Source.
func (d *Decoding) ByID(ctx context.Context, id serde.ID) (serde.Definition, error) {
	registry, err := d.open()
	if err != nil {
		return serde.Definition{}, err
	}
	definition, err := registry.ByID(ctx, id)
	d.Required = d.Required || err == nil
	return definition, err
}

// ByReference implements framed.Source.
func (d *Decoding) ByReference(ctx context.Context, ref serde.Reference) (serde.Definition, error) {
	registry, _ := d.open() // ByID has succeeded
	return registry.ByReference(ctx, ref)
}

// Await fetches the schemas of a record. While the registry is unavailable, it calls waiting, says so and waits.
func (d *Decoding) Await(r *kgo.Record, waiting func()) error {
	ctx := d.c.Context()
	for began, notified := time.Now(), false; !d.absent; notified = true {
		err := reading.LoadSchema(ctx, d.Mappings, r)
		if err == nil || ctx.Err() != nil {
			return err
		}
		switch _, invalid := d.open(); {
		case !d.Required:
			d.absent = true
			d.note("%v; records that refer to a schema are not decoded. "+
				"If you specify --registry URL, the command waits for the schema registry to become available", err)
		case invalid != nil:
			return invalid
		case errors.Is(err, client.ErrUnauthenticated):
			return err
		case errors.Is(err, errOtherCluster):
			return Explain(err)
		case !d.Patient && time.Since(began) >= d.timeout:
			return hint.With(err, unavailableHint)
		default:
			if !notified {
				waiting()
				d.note("%v; waiting", err)
			}
			wait.Sleep(ctx, retryInterval)
		}
	}
	return nil
}

func (d *Decoding) note(format string, args ...any) {
	_, _ = fmt.Fprintf(d.c.ErrOrStderr(), "sluice: "+format+"\n", args...)
}
