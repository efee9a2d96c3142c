package gateway

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"sluice/bridge/fleet"
	"sluice/edge"
	"sluice/edge/mqtt"
)

// deleteBatch keeps a request with the longest client ids below the default of http.maxBodyBytes.
const deleteBatch = 500

// Sessions returns the MQTT sessions of the running gateway.
func Sessions(ctx context.Context, c Config) (list []mqtt.SessionInfo, err error) {
	err = requestSessions(ctx, c, http.MethodGet, nil, &list)
	return list, err
}

// DeleteSessions deletes offline sessions of the running gateway.
func DeleteSessions(ctx context.Context, c Config, clients []string) error {
	done := 0
	for batch := range slices.Chunk(clients, deleteBatch) {
		body, err := json.Marshal(batch)
		if err == nil {
			err = requestSessions(ctx, c, http.MethodPost, body, new([]string))
		}
		if err != nil && done > 0 {
			return fmt.Errorf("deleted the first %d sessions, but not the others: %w", done, err)
		}
		if err != nil {
			return err
		}
		done += len(batch)
	}
	return nil
}

func requestSessions(ctx context.Context, c Config, method string, body []byte, response any) error {
	err := requestAdmin(ctx, c, method, edge.SessionsPath, body, response)
	if err == nil {
		return nil
	}
	if report, failed := Ask(ctx, c.HTTP.Listen); failed == nil && report.Servers != nil && report.Servers.FromStandby {
		return fmt.Errorf("this server is a standby of a replicated gateway: run this command on the active server (%s)",
			fleet.Plain(cmp.Or(report.Servers.Active, "none is known")))
	}
	return err
}

func requestAdmin(ctx context.Context, c Config, method, path string, body []byte, response any) error {
	token, err := os.ReadFile(filepath.Join(c.DataDir, edge.AdminTokenFile))
	if err != nil {
		return fmt.Errorf("read the admin token: %w. Check that the gateway is running. Run this command as root or as "+
			"the gateway's user, with -c and the gateway's configuration file", err)
	}
	address := reachable(c.HTTP.Listen)
	ctx, cancel := context.WithTimeout(ctx, 2*statusTimeout) // a handover waits until silent standbys have expired
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("query the gateway at %s: %w", address, err)
	}
	req.Header.Set("Authorization", "Bearer "+string(token))
	resp, err := directClient().Do(req)
	if err != nil {
		return fmt.Errorf("cannot reach a gateway at %s: %w (check that it is running)", address, errors.Unwrap(err))
	}
	defer func() { _ = resp.Body.Close() }()
	var failure struct{ Error string }
	if resp.StatusCode != http.StatusOK {
		response = &failure
	}
	if err := json.NewDecoder(resp.Body).Decode(response); err != nil {
		return fmt.Errorf("unexpected response from %s (HTTP %d): "+
			"the server is not a gateway, or runs a different Sluice release", address, resp.StatusCode)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the gateway at %s: %s", address, failure.Error)
	}
	return nil
}
