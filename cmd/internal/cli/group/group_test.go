package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/cmd/internal/cli/clitest"
)

func TestIncompleteListIsPrintedAndFails(t *testing.T) {
	kafka := clitest.ServeKafka(t, kfake.NumBrokers(2))
	kafka.ControlKey(kmsg.ListGroups.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		kafka.KeepControl()
		response := kmsg.NewPtrListGroupsResponse()
		response.Version = request.GetVersion()
		if kafka.CurrentNode() == 0 {
			response.Groups = []kmsg.ListGroupsResponseGroup{{Group: "billing", GroupState: "Stable"}}
		} else {
			response.ErrorCode = kerr.UnknownServerError.Code
		}
		return response, nil, true
	})
	clitest.Contains(t, kafka.Run(t, Command(), "list", 1), "billing", "Stable", "incomplete")
}
