package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"sluice/bridge/connect"
)

// parse reads a URL, and the certificates that it names. It is called for each connection, so that renewed ones need no restart.
func parse(url string) (*pgx.ConnConfig, error) {
	config, err := pgx.ParseConfig(url)
	if err != nil {
		return nil, fmt.Errorf("url: %w", err)
	}
	// The default is the database's encoding, in which the server would misread our text and we would misread its own.
	config.RuntimeParams["client_encoding"] = "UTF8"
	if config.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement {
		// Statements would be prepared in the server. Behind a pooler such as PgBouncer, the next transaction can have another server connection.
		config.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	return config, nil
}

var trust = connect.Trust{Authority: "sslrootcert", AnyName: "sslmode=verify-ca"}

func dial(ctx context.Context, config *pgx.ConnConfig) (*pgx.Conn, error) {
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return nil, fmt.Errorf("connect to PostgreSQL: %w", trust.Advise(err))
	}
	return conn, nil
}
