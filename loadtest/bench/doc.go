// Package bench measures Sluice beside other systems: NATS, Apache Kafka, Mosquitto, the last two with Telegraf between
// them, or another build of Sluice. All run on this machine, and each workload goes to one system after the other,
// several times, so that a change in the machine's speed affects them all. The results are the medians and their ratio.
//
// It sets no targets, and uses only Sluice's public interfaces: the command line, metrics, Kafka's protocol and MQTT.
package bench
