//go:build e2e && spark

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
)

// loadtest/spark/run.sh installs Spark and runs this test.
func TestSparkExample(t *testing.T) {
	client, dir, example := startCoreWithRegistry(t), t.TempDir(), analyticsBlocks(t, "Spark")
	here := strings.NewReplacer("localhost:9092", port(9092), "localhost:8081", port(8081))
	config := fmt.Sprintf("core: [%q]\ndashboard: {listen: %q}\n%s", port(9092), port(8090), example["yaml"][0])
	noError(t, os.WriteFile(dir+"/bridge.yaml", []byte(here.Replace(config)), 0o644),
		os.WriteFile(dir+"/readings.py", []byte(here.Replace(example["python"][0])), 0o644))
	produceSample(t, client, 0, 72)
	launch(t, "sluice bridge", nil, filepath.Join(root(t), "bin", "sluice"), "bridge", "-c", dir+"/bridge.yaml")
	count := 0
	committedReadings(t, func(*kgo.Record) bool { count++; return count < 144 })

	tools := filepath.Join(root(t), ".data", "spark")
	jars, err := filepath.Glob(tools + "/jars/*.jar")
	noError(t, err)
	submit := exec.CommandContext(t.Context(), tools+"/python/bin/spark-submit", "--master", "local[2]",
		"--jars", strings.Join(jars, ","), "--conf", "spark.ui.enabled=false", "--conf", "spark.driver.host=127.0.0.1",
		"--conf", "spark.sql.shuffle.partitions=2", "readings.py")
	var log strings.Builder
	submit.Dir, submit.Stderr = dir, &log
	submit.Env = append(os.Environ(), "SPARK_LOCAL_IP=127.0.0.1", "PATH="+tools+"/python/bin:"+os.Getenv("PATH"))
	out, err := submit.Output()
	if diff := cmp.Diff(example["text"][0]+"\n", string(out)); err != nil || diff != "" {
		t.Errorf("%v\n%s\n%s", err, diff, log.String())
	}
}
