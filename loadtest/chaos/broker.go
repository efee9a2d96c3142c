package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// What a gateway promises holds for every Kafka cluster. With Options.Broker a program starts one broker of another system in place of the nodes, and
// only the gateway's faults come. The program is called with the directory for its data, its address, the port for the run's clients, and the port on
// which the gateway logs in with SASL PLAIN, and two environment variables with the gateway's name and password. The gateway may write to the topic of
// the devices and describe it, nothing else.
const (
	loginPort      = 9094
	gatewayTopic   = "mqtt"
	uplinkUser     = "gateway"
	uplinkPassword = "of-the-gateway"
)

func (c *cluster) foreign() bool { return c.broker != "" }

// brokerProcess makes the process of the broker, which is not started yet.
func (c *cluster) brokerProcess(l *launcher, d disk) *process {
	return &process{
		name: "broker", launcher: l, logFile: filepath.Join(c.dir, "broker.log"),
		env: func() []string { return []string{"UPLINK_USER=" + uplinkUser, "UPLINK_PASSWORD=" + uplinkPassword} },
		command: func() command {
			return c.net.inside(1, c.broker, d.data(), c.net.address(1), strconv.Itoa(kafkaPort), strconv.Itoa(loginPort))
		},
	}
}

// brokerServes tells whether the broker answers.
func (c *cluster) brokerServes(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	client, err := kgo.NewClient(adminOptions(c.kafkas())...)
	if err != nil {
		return fmt.Errorf("configure client: %w", err)
	}
	defer client.Close()
	if err := client.Ping(ctx); err != nil {
		return fmt.Errorf("query the broker: %w", err)
	}
	return nil
}

// uplinkPort is where gateways reach the nodes.
func (c *cluster) uplinkPort() int {
	if c.foreign() {
		return loginPort
	}
	return kafkaPort
}

// uplinkLogin is the part of a gateway's configuration with which it logs in; nodes of this system need none.
func (c *cluster) uplinkLogin() (string, error) {
	if !c.foreign() {
		return "", nil
	}
	file := filepath.Join(c.dir, "uplink-password")
	if err := os.WriteFile(file, []byte(uplinkPassword), 0o600); err != nil {
		return "", fmt.Errorf("write the gateway's password: %w", err)
	}
	return fmt.Sprintf(", sasl: {mechanism: PLAIN, user: %s, passwordFile: %q}", uplinkUser, file), nil
}

// allowGateway gives the gateway the rights that it needs, and no others.
func (r *run) allowGateway(ctx context.Context) error {
	c, err := kgo.NewClient(adminOptions(r.cluster.kafkas())...)
	if err != nil {
		return fmt.Errorf("configure client: %w", err)
	}
	defer c.Close()
	acl := kadm.NewACLs().Topics(gatewayTopic).Allow("User:"+uplinkUser).AllowHosts("*").Operations(kadm.OpWrite, kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral)
	answers, err := kadm.NewClient(c).CreateACLs(ctx, acl)
	for _, a := range answers {
		err = errors.Join(err, a.Err)
	}
	if err != nil {
		return fmt.Errorf("create the ACLs that allow the gateway to write: %w", err)
	}
	return nil
}
