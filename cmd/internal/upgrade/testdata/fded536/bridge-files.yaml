dashboard: {login: {users: users.yaml}}
alerts: {file: testdata/fded536/alerts.yaml}
