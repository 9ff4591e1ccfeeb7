// Saves the zone of this pod's node. The downward API does not expose the labels of a node.
import { readFileSync, writeFileSync } from 'node:fs';

const { NODE_NAME, KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env;
const response = await fetch(`https://${host}:${port}/api/v1/nodes/${NODE_NAME}`, {
  headers: { authorization: `Bearer ${readFileSync('/etc/kubernetes/token', 'utf8')}` },
  signal: AbortSignal.timeout(30_000),
});
if (!response.ok) throw new Error(`cannot read node ${NODE_NAME}: HTTP status ${response.status}`);
const zone = (await response.json()).metadata.labels?.['topology.kubernetes.io/zone'];
if (zone) writeFileSync('/run/postgresql/zone', zone);
else console.warn(`node ${NODE_NAME} has no topology.kubernetes.io/zone label; this member gets no zone tag`);
