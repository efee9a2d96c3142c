package bridge

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"

	"sluice/core/vfs"
	"sluice/edge/device"
)

// SetPassword adds a user to a users file, or changes its password. The other entries and the comments stay.
func SetPassword(file, name, password string) error {
	file, err := filepath.EvalSymlinks(file)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	hash, err := device.HashPassword(password)
	if err != nil {
		return err
	}
	text, err = withPassword(text, name, hash)
	if err != nil {
		return fmt.Errorf("edit %s: %w", file, err)
	}
	if err := replaceUsers(file, text); err != nil {
		return fmt.Errorf("%w: the bridge must be allowed to write the users file and its directory", err)
	}
	return nil
}

func withPassword(text []byte, name, hash string) ([]byte, error) {
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return nil, err
	}
	if len(document.Content) == 0 {
		return nil, errors.New("the file is empty: write `users: []` if there are no users")
	}
	users := member(document.Content[0], "users")
	users.Kind, users.Tag, users.Value, users.Style = yaml.SequenceNode, "", "", 0
	i := slices.IndexFunc(users.Content, func(user *yaml.Node) bool { return member(user, "name").Value == name })
	if i < 0 {
		i = len(users.Content)
		users.Content = append(users.Content, &yaml.Node{Kind: yaml.MappingNode})
		member(users.Content[i], "name").SetString(name)
	}
	if users.LineComment != "" { // of `users: []`; a list of several lines would lose it
		users.Content[0].HeadComment, users.LineComment = users.LineComment, ""
	}
	member(users.Content[i], "password").SetString(hash)
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(&document), encoder.Close())
	return out.Bytes(), err
}

// member returns the value of a key of a mapping, which it adds if it is missing.
func member(mapping *yaml.Node, key string) *yaml.Node {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	value := &yaml.Node{Kind: yaml.ScalarNode}
	mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, value)
	return value
}

// replaceUsers keeps the file's mode, and leaves it as it is if the result would lock all users out.
func replaceUsers(file string, text []byte) error {
	old, err := os.Stat(file)
	if err != nil {
		return err
	}
	temp, err := os.CreateTemp(filepath.Dir(file), ".users-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(temp.Name()) }() // it is gone after the rename
	_, err = temp.Write(text)
	if err := errors.Join(err, temp.Chmod(old.Mode().Perm()), temp.Sync(), temp.Close()); err != nil {
		return err
	}
	if _, err := device.ReadUsers(temp.Name()); err != nil {
		return err
	}
	if err := os.Rename(temp.Name(), file); err != nil {
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(file))
}
