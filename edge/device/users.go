package device

import (
	"errors"
	"fmt"
	"os"

	"sluice/core/payload/decode"
)

// ReadUsers reads a file of users: a list under "users".
func ReadUsers(file string) ([]Device, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read users: %w", err)
	}
	var list struct {
		Users []*Device `yaml:"users"`
	}
	report, err := decode.YAML(text, &list, nil)
	if err == nil && report.Lines == nil { // an editor may have truncated it, and no users could mean anonymous access
		err = errors.New("the file is empty: write `users: []` if there are no users")
	}
	if err != nil {
		return nil, fmt.Errorf("read users in %s: %w", file, err)
	}
	out := make([]Device, 0, len(list.Users))
	seen := map[string]bool{}
	for i, user := range list.Users {
		if user == nil {
			return nil, fmt.Errorf("read users in %s: users[%d]: the entry is empty", file, i)
		}
		if err := user.Validate(); err != nil {
			return nil, fmt.Errorf("read users in %s: users[%d].%w", file, i, err)
		}
		if seen[user.Name] {
			return nil, fmt.Errorf("read users in %s: users[%d].name: %q is listed twice", file, i, user.Name)
		}
		seen[user.Name] = true
		out = append(out, *user)
	}
	return out, nil
}
