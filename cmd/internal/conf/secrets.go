package conf

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"regexp"
	"strings"

	"sluice/core/secret"
)

// secretDoubt returns what is probably not meant in a secret, or "". The secret is still used unchanged, because a
// password that was set from the same file has the same bytes.
func secretDoubt(value string) string {
	const part = ", which is used as part of the password or token: "
	const reset = ", and reset any password that was set from it"
	switch {
	case isUTF16(value):
		return "is encoded in UTF-16, but its bytes are used as the password or token: save the file as UTF-8" + reset
	case strings.HasPrefix(value, "\ufeff"):
		return "begins with a UTF-8 byte order mark (BOM)" + part + "save the file without a BOM" + reset
	case strings.ContainsAny(value, "\r\n"):
		return "has a line break" + part + "keep only one line" + reset
	case strings.TrimSpace(value) != value:
		return "begins or ends with white space" + part + "remove it" + reset
	}
	return ""
}

// isUTF16 recognises what Windows PowerShell 5 writes, and the same without a byte order mark.
func isUTF16(value string) bool {
	return strings.HasPrefix(value, "\xff\xfe") || strings.HasPrefix(value, "\xfe\xff") ||
		len(value) > 3 && (value[0] == 0 && value[2] == 0 || value[1] == 0 && value[3] == 0)
}

// CheckNewPassword rejects a password that nobody could type.
func CheckNewPassword(password string) error {
	if isUTF16(password) {
		return errors.New("the password is encoded in UTF-16: save the file as UTF-8, " +
			"in PowerShell with `Set-Content -Encoding ascii`")
	}
	return nil
}

// WarnOfBOM prints a warning if a secret has a byte order mark or other characters that are probably not meant.
func WarnOfBOM(w io.Writer, source, value string) {
	if doubt := secretDoubt(value); doubt != "" {
		WarnTo(w)(source + " " + doubt)
	}
}

// LogBOM is WarnOfBOM for the log, and for files.
func LogBOM(logger *slog.Logger, files ...string) {
	for _, file := range files {
		if doubt := secretDoubt(PeekSecret(file)); doubt != "" {
			logger.Warn("a credentials file "+doubt, "file", file)
		}
	}
}

var secretFile = regexp.MustCompile(`(?i)(password|token|secret)File$`)

// secretFileWarnings checks the files of secrets that a configuration names.
func secretFileWarnings(text []byte) (warnings []string) {
	findSetting(text, func(path, value string) bool {
		if secretFile.MatchString(path) {
			if file, err := convert[string](path, value); err == nil {
				if doubt := secretDoubt(PeekSecret(file)); doubt != "" {
					warnings = append(warnings, path+": "+value+" "+doubt)
				}
			}
		}
		return false
	})
	return warnings
}

// PeekSecret returns the secret in a regular file, or "". It skips pipes, which can be read only once.
func PeekSecret(file string) string {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	value, _ := secret.ReadFile(file) // the error is reported when the secret is used
	return value
}
