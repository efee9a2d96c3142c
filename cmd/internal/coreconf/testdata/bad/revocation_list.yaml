# tls.revocationList: requires a listener that verifies client certificates: set a listener's ca
tls: {revocationList: revoked.pem, kafka: {cert: core.pem, key: core.key}}
