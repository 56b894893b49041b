// The Express application that site_test.go describes. The arguments are its port and the proxies' URLs.
import { once } from "node:events";
import http from "node:http";
import { promisify } from "node:util";
import express from "express";
import session from "express-session";
import { createClient } from "cartwheel-client";
import { CartwheelStore } from "cartwheel-client/express";

const HOUR = 3_600_000;
const [port, ...endpoints] = process.argv.slice(2);
const store = new CartwheelStore(createClient({ endpoints }));
const options = { store, secret: "test", rolling: true, saveUninitialized: false, unset: "destroy", cookie: { maxAge: 10 * HOUR } };

/** @type {Record<string, (data: session.Session & Record<string, any>, argument: string) => unknown>} */
const steps = {
  read() {},
  resave() {},
  set: (data, name) => (data[name] = (data[name] ?? 0) + 1),
  inflate: (data) => (data.large = "x".repeat(1 << 20)),
  unset: (data, name) => delete data[name],
  hours: (data, hours) => (data.cookie.maxAge = Number(hours) * HOUR || undefined),
  logout: (data) => promisify(data.destroy).call(data),
  rotate: (data) => promisify(data.regenerate).call(data),
  async wait(_, name) {
    const [response] = await once(http.request(`${endpoints[0]}/${name}`, { method: "POST" }).end(), "response");
    response.resume();
  },
};

const app = express();
app.use("/resave", session({ ...options, resave: true }));
app.use(session({ ...options, resave: false }));
app.use(async (req, res) => {
  const loaded = { ...req.session, cookie: undefined };
  for (const step of req.path.slice(1).split("/")) {
    const [name, argument] = step.split("=");
    if (name === "drop") req.session = null;
    else await steps[name](req.session, argument);
  }
  res.json(loaded);
});
app.listen(Number(port), "127.0.0.1");
