// Runs oidc-provider with its development sign-in pages, which accept any password. The user name becomes the
// verified address. Prints the issuer once it listens.
//
//   node oidc-provider.cjs CERTIFICATE KEY SECRET REDIRECT_URI...
"use strict";
const { generateKeyPairSync } = require("node:crypto");
const { readFileSync } = require("node:fs");
const { createServer } = require("node:https");
const { Provider } = require("oidc-provider");

const [certificate, key, secret, ...redirectURIs] = process.argv.slice(2);

const server = createServer({ cert: readFileSync(certificate), key: readFileSync(key) });
server.listen(0, "127.0.0.1", () => {
  const issuer = `https://127.0.0.1:${server.address().port}`;
  const provider = new Provider(issuer, {
    clients: [{ client_id: "posthouse", client_secret: secret, redirect_uris: redirectURIs }],
    claims: { email: ["email", "email_verified"] },
    cookies: { keys: [secret] },
    jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
    pkce: { required: () => true },
    findAccount: (_, id) => ({ accountId: id, claims: () => ({ sub: id, email: id, email_verified: true }) }),
  });
  provider.use(async (ctx, next) => {
    await next();
    if (typeof ctx.body === "string") ctx.body = ctx.body.replace(/@import url\(.*?\);/g, ""); // a font from the Internet
  });
  server.on("request", provider.callback());
  console.log(`issuer ${issuer}`);
});
