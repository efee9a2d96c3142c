package routes

import (
	"context"
	"net/http"
	"strconv"

	"sluice/core/admin"
	"sluice/core/payload/framed"
	"sluice/core/rest/api"
)

// searchesMax limits concurrent searches, each of which can hold tens of MiB.
const searchesMax = 4

var searchParameters = []api.Parameter{
	{Name: "partition", Text: "search only this partition", Default: ""},
	{Name: "from", Default: "", Text: "read forwards from this position, as with consume --from; " +
		"by default the newest records come first"},
	{Name: "key", Text: "match this key exactly", Default: ""},
	{Name: "contains", Text: "match this text in the key or value", Default: ""},
	{Name: "limit", Text: "maximum number of records", Default: 50, Most: 500},
	{Name: "decode", Text: "how to display values; raw returns them whole and undecoded", Default: "auto",
		Words: []string{"auto", "readings", "json", "cbor", "senml", "text", "hex", "raw"}},
	{Name: "bytes", Text: "truncate each value to this many bytes", Default: 4096, Most: 64 << 20},
	{Name: "indent", Text: "indent JSON values", Default: false},
	{Name: "more", Text: `cursor to continue a search: pass the "more" field of the previous response`, Default: ""},
}

func messageRoutes(node Node) []api.Route {
	running := make(chan struct{}, searchesMax)
	search := func(ctx context.Context, c call) (out admin.FoundMessages, err error) {
		query, err := messageQuery(c)
		if err != nil {
			return out, err
		}
		if node.Schemas != nil {
			query.Schemas = framed.New(schemaSource{node, c.Call})
		}
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
			return c.admin.SearchMessages(ctx, query)
		case <-ctx.Done():
			return out, api.Refuse(http.StatusServiceUnavailable,
				"%d other searches are running, which is the limit; try again later", searchesMax)
		}
	}
	return []api.Route{
		get("topics/{topic}/messages", "List or search the records of a topic", search, searchParameters...),
		api.Change("POST", "topics/{topic}/messages", "Produce a record", produce),
	}
}

func messageQuery(c call) (admin.MessageQuery, error) {
	q := admin.MessageQuery{
		Topic: c.Path("topic"), Key: c.Text("key"), Contains: c.Text("contains"), Limit: c.Number("limit"),
		Cursor: c.Text("more"), Decode: c.Text("decode"), ValueBytes: c.Number("bytes"), Indent: c.Flag("indent"),
	}
	if text := c.Text("from"); text != "" {
		from, err := admin.ParsePosition(text)
		if err != nil {
			return q, api.Refuse(http.StatusBadRequest, "invalid from %v", err)
		}
		q.From = &from
	}
	if text := c.Text("partition"); text != "" {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return q, api.Refuse(http.StatusBadRequest, "invalid partition %q: use a number", text)
		}
		q.Partition = new(int32(n))
	}
	return q, nil
}

func produce(ctx context.Context, c *api.Call, m *admin.NewMessage) (admin.WrittenMessage, error) {
	client, err := c.AdminClient(m.ClientOptions()...)
	if err != nil {
		return admin.WrittenMessage{}, err
	}
	return client.Produce(ctx, c.Path("topic"), m)
}
