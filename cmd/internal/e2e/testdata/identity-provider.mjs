// An identity provider on oidc-provider. Any name can log in, and its groups are those in the file ACCOUNTS.
//   node identity-provider.mjs PACKAGE_DIRECTORY ISSUER ACCOUNTS DASHBOARD_URL...
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";

const [directory, issuer, accounts, ...dashboards] = process.argv.slice(2);
const { default: Provider } = await import(createRequire(directory + "/").resolve("oidc-provider"));

// The package's own pages load fonts from the internet.
const provider = new Provider(issuer, {
  clients: [{
    client_id: "sluice", client_secret: "example secret&=", grant_types: ["authorization_code", "refresh_token"],
    redirect_uris: dashboards.map((url) => url + "api/v1/sso/callback"), post_logout_redirect_uris: dashboards,
  }],
  claims: { email: ["email", "email_verified"], groups: ["groups"] },
  pkce: { required: () => true },
  issueRefreshToken: () => true,
  rotateRefreshToken: true,
  renderError: (ctx, out) => { ctx.body = JSON.stringify(out); },
  features: {
    devInteractions: { enabled: false },
    rpInitiatedLogout: {
      logoutSource: (ctx, form) => {
        ctx.body = `<!doctype html>${form}<button form="op.logoutForm" name="logout" value="yes">Sign out</button>`;
      },
    },
  },
  findAccount: (_, sub) => {
    const groups = JSON.parse(readFileSync(accounts, "utf8"))[sub];
    return groups && { accountId: sub, claims: () => ({ sub, email: sub + "@example.org", email_verified: true, groups }) };
  },
});

const serve = provider.callback();
createServer(async (request, response) => {
  const url = new URL(request.url, issuer), accountId = url.searchParams.get("account");
  if (!url.pathname.startsWith("/interaction/")) return serve(request, response);
  if (!accountId) {
    response.setHeader("Content-Type", "text/html");
    return response.end(`<!doctype html><form><input name="account" aria-label="Account"><button>Sign in</button></form>`);
  }
  const grant = new provider.Grant({ accountId, clientId: "sluice" });
  grant.addOIDCScope((await provider.interactionDetails(request, response)).params.scope);
  return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}).listen(new URL(issuer).port, "127.0.0.1", () => console.log("the provider is listening"));
