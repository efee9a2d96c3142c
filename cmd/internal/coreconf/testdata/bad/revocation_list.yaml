# tls.revocationList: requires a listener that verifies client certificates: set `ca` in a listener's TLS settings (line 2)
tls: {revocationList: revoked.pem, kafka: {cert: core.pem, key: core.key}}
