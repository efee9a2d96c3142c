# tls.revocationList: requires a listener that verifies client certificates (ca)
tls: {revocationList: revoked.pem, kafka: {cert: core.pem, key: core.key}}
