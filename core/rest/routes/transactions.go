package routes

import (
	"context"
	"time"

	"sluice/core/admin"
	"sluice/core/rest/api"
)

var transactionRoutes = []api.Route{
	get("transactions", "List transactional ids and their state", listTransactions,
		paged(api.Parameter{Name: "state", Text: "only ids in this state, such as Ongoing or Empty", Default: ""})...),
	get("transactions/{id}", "Show the producer and the open transaction of a transactional id",
		func(ctx context.Context, c call) (admin.DescribedTransaction, error) {
			return c.admin.DescribeTransaction(ctx, c.Path("id"))
		}),
	change("POST", "transactions/{id}/abort", "Abort the open transaction of a transactional id",
		func(ctx context.Context, c call, _ *struct{}) (admin.AbortedTransaction, error) {
			return c.admin.AbortTransaction(ctx, c.Path("id"))
		}),
	get("hanging-transactions", "Find hanging transactions, which no coordinator will complete", findHanging, paged(
		api.Parameter{Name: "topic", Text: "search only this topic", Default: ""},
		api.Parameter{Name: "silentSeconds", Default: 900, Most: 1 << 30,
			Text: "only transactions whose last record is at least this many seconds old"},
	)...),
	change("POST", "hanging-transactions/abort", "Abort a hanging transaction",
		func(ctx context.Context, c call, b *admin.HangingBody) (changedItem, error) {
			return changedItem{b.Topic}, c.admin.AbortHanging(ctx, *b)
		}),
}

type transactionPage struct {
	Transactions []admin.ListedTransaction `json:"transactions"`
	Total        int                       `json:"total"`
}

func listTransactions(ctx context.Context, c call) (out transactionPage, err error) {
	list, err := c.admin.ListTransactions(ctx, admin.TransactionFilter{States: c.optional("state")})
	out.Transactions, out.Total = api.Page(c.Call, list, func(t admin.ListedTransaction) string { return t.ID })
	return out, err
}

type hangingPage struct {
	Transactions []admin.HangingTransaction `json:"transactions"`
	Total        int                        `json:"total"`
}

func findHanging(ctx context.Context, c call) (out hangingPage, err error) {
	list, err := c.admin.FindHanging(ctx, c.optional("topic"), time.Duration(c.Number("silentSeconds"))*time.Second)
	out.Transactions, out.Total = api.Page(c.Call, list, func(t admin.HangingTransaction) string { return t.Topic })
	return out, err
}
