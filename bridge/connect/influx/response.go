package influx

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/bridge/answer"
	"sluice/bridge/connect"
	"sluice/bridge/health"
)

var (
	// pointsAtFault matches the errors that points cause. Status 400 also reports a wrong request, which must not turn
	// every record into a dead letter.
	pointsAtFault = regexp.MustCompile(`partial write|unable to parse|field type conflict`)
	expired       = regexp.MustCompile(`(beyond|outside) retention policy`)
	// droppedCount ends the message, except that InfluxDB 1.12 and later releases of 2.7 add where they wrote to.
	droppedCount = regexp.MustCompile(`dropped=([0-9]+)( for (database|retention policy): .*)?$`)
)

// message returns the text of an error response of InfluxDB 1, InfluxDB 2 or another server.
func message(body []byte) string {
	var fields struct{ Error, Message string }
	_ = json.Unmarshal(body, &fields) // otherwise the body is the text
	return strings.TrimSpace(cmp.Or(fields.Error, fields.Message, string(body)))
}

func isDenial(resp *http.Response) bool {
	return resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden
}

// failure returns the error of a response for which no point is at fault.
func failure(resp *http.Response, body []byte) error {
	err := fmt.Errorf("the server returned HTTP %d: %.300q", resp.StatusCode, message(body))
	after := answer.RetryAfter(resp.Header, time.Now())
	switch status := resp.StatusCode; {
	case isDenial(resp):
		return health.Deny(fmt.Errorf("%w: check the credentials and their permission to write", err))
	case after > 0 || status == http.StatusTooManyRequests:
		return connect.Throttled{Err: err, After: after}
	case status == http.StatusNotFound:
		return fmt.Errorf("%w: check the url setting, and create the database or bucket if it does not exist", err)
	case status < http.StatusBadRequest:
		return fmt.Errorf("%w: check that the url setting points directly to InfluxDB or VictoriaMetrics", err)
	}
	return err
}

// evaluate interprets the response to a write. It adds the rows that it can identify as rejected, and returns a
// connect.Refusal if it cannot identify them.
func evaluate(resp *http.Response, body []byte, points []point, rejected connect.Rejections) error {
	status := resp.StatusCode
	if status == http.StatusNoContent || status == http.StatusOK && len(body) == 0 { // not a web page
		return nil
	}
	err, text := failure(resp, body), message(body)
	if _, throttled := errors.AsType[connect.Throttled](err); status == http.StatusRequestEntityTooLarge && !throttled {
		return connect.Refusal{Err: err}
	}
	dropped := 0
	if found := droppedCount.FindStringSubmatch(text); found != nil {
		dropped, _ = strconv.Atoi(found[1]) // too large if it overflows
	}
	invalid := status == http.StatusBadRequest || status == http.StatusUnprocessableEntity ||
		status == http.StatusInternalServerError && dropped > 0 // as early releases of InfluxDB 2 respond
	if !invalid || !pointsAtFault.MatchString(text) {
		return err
	}
	switch {
	case dropped == 0 || dropped > len(points):
		return connect.Refusal{Err: err}
	case expired.MatchString(text) && !strings.Contains(text, "Upper Bound"): // then it has dropped the oldest
		points = slices.SortedFunc(slices.Values(points), func(a, b point) int { return cmp.Compare(a.time, b.time) })
		err = fmt.Errorf("%w: %w", connect.ErrExpired, err)
	case dropped < len(points):
		return connect.Refusal{Err: err}
	}
	for _, p := range points[:dropped] {
		rejected[p.row] = err
	}
	return nil
}
