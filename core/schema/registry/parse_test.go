package registry

import (
	"errors"
	"net/http"
	"testing"

	"sluice/core/schema"
)

func TestAPanicFailsOnlyItsRequest(t *testing.T) {
	r := New(nil)
	err := r.compute(t.Context(), func() { panic("BUG") })
	if e, ok := errors.AsType[*schema.Error](err); !ok || e.Status() != http.StatusInternalServerError {
		t.Errorf("got %v", err)
	}
	if len(r.parsing) != 0 {
		t.Error("the request still counts as running")
	}
}
