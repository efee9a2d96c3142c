// A device on MQTT.js that answers each command with "pong PAYLOAD". Usage: node device.mjs PORT NAME 4|5
import mqtt from 'mqtt'

const [port, clientId, version] = process.argv.slice(2)
const device = mqtt.connect(`mqtt://127.0.0.1:${port}`, { clientId, protocolVersion: Number(version) })

/** @type {import('mqtt').OnMessageCallback} */
const respond = (topic, payload, { properties }) => {
  const responseTopic = properties?.responseTopic ?? topic.replace('/commands/', '/responses/')
  const correlation = properties ? { properties: { correlationData: properties.correlationData } } : {}
  device.publish(responseTopic, `pong ${payload}`, { qos: 2, ...correlation })
}

device.on('message', respond)
device.subscribe('$sluice/commands/+', { qos: 1 })
