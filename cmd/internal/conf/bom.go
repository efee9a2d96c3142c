package conf

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"sluice/core/secret"
)

// A byte order mark (BOM) in a secret is reported but not removed, because a password that was set from the same file
// contains it too.
const (
	bom        = "\ufeff"
	bomWarning = "begins with a UTF-8 byte order mark (BOM), which is used as part of the password or token: " +
		"save the file without a BOM, and reset any password that was set from it"
)

// WarnOfBOM prints a warning if a secret begins with a byte order mark.
func WarnOfBOM(w io.Writer, source, value string) {
	if strings.HasPrefix(value, bom) {
		fmt.Fprintln(w, "warning:", source, bomWarning)
	}
}

// LogBOM logs a warning for each file whose secret begins with a byte order mark.
func LogBOM(logger *slog.Logger, files ...string) {
	for _, file := range files {
		if strings.HasPrefix(PeekSecret(file), bom) {
			logger.Warn("a credentials file "+bomWarning, "file", file)
		}
	}
}

// PeekSecret returns the secret in a regular file, or "". It skips pipes, which can be read only once.
func PeekSecret(file string) string {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	value, _ := secret.ReadFile(file) // the error is reported when the secret is used
	return value
}
