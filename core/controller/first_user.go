package controller

import (
	"context"

	"sluice/core/meta"
)

type firstUserRequest meta.AlterCredentials

// CreateFirstUser makes a change of credentials only if the cluster has no users, and reports whether it did. The
// metadata leader decides, because all nodes of a new cluster try at once, and a late one must not reset a password.
func (c *Controller) CreateFirstUser(ctx context.Context, change *meta.AlterCredentials) (bool, error) {
	res, err := c.Submit(ctx, (*firstUserRequest)(change))
	return len(res.Errors) > 0, OneError(res, err) // Errors has an entry for each stored credential
}

func (x *execution) createFirstUser(ctx context.Context, q *firstUserRequest) (meta.Result, error) {
	for range x.c.Image().Credentials() {
		return meta.Result{}, nil
	}
	return x.commit(ctx, (*meta.AlterCredentials)(q))
}
