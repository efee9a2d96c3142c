package postgres

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"sluice/bridge/connect"
	"sluice/bridge/health"
)

// Error codes and their classes, from appendix A of PostgreSQL's manual.
const (
	cardinalityViolation  = "21000" // two texts in one upsert are the same key, such as 1.0 and 1.00
	dataException         = "22"
	invalidBinary         = "22P03"
	badCopyFormat         = "22P04"
	constraintViolation   = "23"
	notNullViolation      = "23502"
	uniqueViolation       = "23505"
	checkViolation        = "23514"
	invalidAuthorization  = "28"
	insufficientPrivilege = "42501"
	duplicateColumn       = "42701"
	noUniqueIndex         = "42P10"
	duplicateTable        = "42P07"
	programLimitExceeded  = "54000" // such as a text that is too long for an index
	statementTooComplex   = "54001" // such as deeply nested JSON
	tooManyColumns        = "54011"
)

// classify returns a connect.Refusal for an error of writing rows only if a row is at fault. Errors that come from the
// definition of the table are retried until it is fixed, although they are in the same classes.
func (s *Sink) classify(err error) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case !ok:
		return err
	case e.Code == checkViolation && e.ConstraintName == "":
		return fmt.Errorf("%w (%s); create a table partition for this row, or a DEFAULT partition", err, e.Detail)
	case e.Code == notNullViolation && e.ColumnName != "" && !slices.Contains(s.kind.columns, e.ColumnName):
		return fmt.Errorf("%w: the sink does not write this NOT NULL column; give it a default value", err)
	case e.Code == uniqueViolation && isOffsetKey(e.Detail):
		return fmt.Errorf("%w: a recreated or restored topic reuses offsets. Add the column `time` to the table's "+
			"unique key", err)
	case e.Code == noUniqueIndex:
		return fmt.Errorf("%w: give the table a primary key or a unique index on the columns of the `key` setting", err)
	case e.Code == invalidBinary || e.Code == badCopyFormat:
		return fmt.Errorf("%w: check the types of the table's columns", err)
	case strings.HasPrefix(e.Code, dataException), strings.HasPrefix(e.Code, constraintViolation),
		e.Code == programLimitExceeded, e.Code == statementTooComplex, e.Code == cardinalityViolation,
		e.Code == duplicateColumn:
		return connect.Refusal{Err: err}
	}
	return markDenied(err)
}

// isOffsetKey reports whether the detail of a unique violation names a key with the offset but without the time, as
// in `Key (topic, partition, "offset")=(t, 0, 7) already exists`.
func isOffsetKey(detail string) bool {
	columns, _, _ := strings.Cut(detail, ")=(")
	return strings.Contains(columns, `"offset"`) && !strings.Contains(columns, `"time"`)
}

// markDenied marks an error of authentication or privileges for the health check.
func markDenied(err error) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if ok && (e.Code == insufficientPrivilege || strings.HasPrefix(e.Code, invalidAuthorization)) {
		return health.Deny(err)
	}
	return err
}
