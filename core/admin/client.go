package admin

import (
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/inventory"
)

// Client runs administrative operations. The caller owns the Kafka client and closes it.
type Client struct {
	kafka   *kgo.Client
	adm     *kadm.Client
	devices *inventory.Dispatcher
}

// New returns a client. The timeout is sent with requests that have one, such as CreateTopics.
func New(kafka *kgo.Client, timeout time.Duration) *Client {
	adm := kadm.NewClient(kafka)
	adm.SetTimeoutMillis(int32(timeout.Milliseconds()))
	return &Client{kafka: kafka, adm: adm, devices: &inventory.Dispatcher{}}
}

// WithDispatcher returns a client that uses a dispatcher's copies of presence and of the device registry.
func (c *Client) WithDispatcher(d *inventory.Dispatcher) *Client {
	return &Client{kafka: c.kafka, adm: c.adm, devices: d}
}

// DeletedItem is the result of deleting a topic, a group, a user or a gateway.
type DeletedItem struct {
	Name    string `json:"name"`
	Deleted bool   `json:"deleted"`
	Error   string `json:"error,omitempty"`
}
