// Writes three sessions through Express, and prints their ids. build.py runs it from the project's root.
const express = require("express");
const session = require("express-session");
const { createClient } = require(`${process.cwd()}/clients/js/cjs/node.js`);
const { CartwheelStore } = require(`${process.cwd()}/clients/js/cjs/express.js`);

const db = createClient({ endpoints: process.argv.slice(2) });
const app = express();
app.use(session({ store: new CartwheelStore(db), secret: "fixture", resave: false, saveUninitialized: false, cookie: { maxAge: 70 * 365 * 86_400_000 } }));
app.get("/login/:name", (req, res) => {
  Object.assign(req.session, { passport: { user: req.params.name }, greeting: "grüß" });
  req.session.save(() => res.send(req.sessionID));
});
app.get("/cart", (req, res) => {
  req.session.cart = { milk: 2 };
  req.session.save(() => res.end());
});
app.get("/logout", (req, res) => req.session.destroy(() => res.end()));

const server = app.listen(Number(new URL(process.argv[2]).port) + 5, "127.0.0.1", async () => {
  const base = `http://127.0.0.1:${server.address().port}`, ids = {};
  for (const [name, next] of [["anna"], ["changed", "/cart"], ["logged-out", "/logout"]]) {
    const login = await fetch(`${base}/login/${name}`);
    ids[name] = await login.text();
    if (next) await (await fetch(base + next, { headers: { cookie: login.headers.get("set-cookie").split(";")[0] } })).text();
  }
  console.log(JSON.stringify(ids));
  server.close();
  server.closeAllConnections();
  db.close();
});
