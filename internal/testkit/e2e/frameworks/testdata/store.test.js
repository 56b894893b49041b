// Tests of the store's methods, which Jest runs without a configuration.
const { Readable } = require("node:stream");
const { promisify } = require("node:util");
const { createClient, UnknownOutcomeError } = require("cartwheel-client");
const { CartwheelStore } = require("cartwheel-client/express");

const db = createClient({ endpoints: process.env.ENDPOINT });
const bucket = db.bucket("logins", { type: "consistent" });
const put = jest.spyOn(Object.getPrototypeOf(bucket), "put");
const remove = jest.spyOn(Object.getPrototypeOf(bucket), "delete");
const store = new CartwheelStore(db, { bucket: "logins" });
const [get, load, set, touch, destroy] = ["get", "load", "set", "touch", "destroy"].map((name) => promisify(store[name]).bind(store));
const cookie = {};
const REFUSAL = "Another request has removed the field";

jest.setTimeout(120_000);
beforeEach(() => put.mockClear());
afterAll(() => db.close());

test("a new object replaces the session, and is encoded by JSON.stringify", async () => {
  await set("json", { cookie, old: 1 });
  await set("json", { cookie, quantity: 1e16, date: new Date(0), ratio: NaN });
  expect(await get("json")).toEqual({ cookie, quantity: 1e16, date: "1970-01-01T00:00:00.000Z", ratio: null });
});

test("each call follows the earlier writes", async () => {
  const data = { cookie, user: 1 };
  const [, created] = await Promise.all([set("order", data), get("order")]);
  expect(created).toEqual(data);

  const results = await Promise.all([set("order", { cookie, user: 2 }), destroy("order"), set("order", data), get("order")]);
  expect(results[3]).toBeNull();
});

test("loaded sessions and touch create nothing", async () => {
  await set("ended", { cookie, user: 1 });
  const loaded = [await get("ended"), await load("ended")];
  await destroy("ended");
  for (const data of loaded) await set("ended", data);
  await touch("ended", { cookie });
  expect(await get("ended")).toBeNull();
});

test("a change of passport's user does not undo a logout", async () => {
  await set("passport", { cookie, passport: { user: { token: "old" } } });
  const [logout, refresh] = [await load("passport"), await load("passport")];
  delete logout.passport.user;
  await set("passport", logout);
  refresh.passport.user.token = "new";
  await expect(set("passport", refresh)).rejects.toThrow(REFUSAL);
  const login = await load("passport");
  expect(login.passport).toEqual({});
  login.passport.user = 2;
  await set("passport", login);
  expect((await get("passport")).passport).toEqual({ user: 2 });
});

test("a removal inside a field refuses the save, but a new flash message is kept", async () => {
  await set("nested", { cookie, auth: { role: "admin", seen: 1 }, flash: { info: ["old"] } });
  const [logout, other] = [await load("nested"), await load("nested")];
  await set("nested", Object.assign(logout, { auth: { role: null, seen: 1 }, flash: {} }));
  other.flash.info.push("new");
  await set("nested", other);

  other.auth.seen = 2;
  await expect(set("nested", other)).rejects.toThrow(REFUSAL);
  const { auth, flash } = await get("nested");
  expect([auth, flash]).toEqual([{ role: null, seen: 1 }, { info: ["old", "new"] }]);
});

test("a long-lived object repeats a removed notice only after a reload", async () => {
  await set("socket", { cookie, user: 1 });
  const { req } = await load("socket");
  await set("socket", Object.assign(req.session, { notice: "a" }));
  await set("socket", { cookie, user: 1 });
  await expect(set("socket", Object.assign(req.session, { notice: "a" }))).rejects.toThrow(REFUSAL);

  await promisify(req.session.reload).call(req.session);
  await set("socket", Object.assign(req.session, { notice: "a" }));
  expect(await get("socket")).toHaveProperty("notice", "a");
});

test("a login stays removed, however often it is assigned", async () => {
  await set("custom", { cookie, user: 1 });
  const socket = await load("custom");
  await set("custom", { cookie });
  await set("custom", socket);
  for (const user of [1, 2, 3]) await expect(set("custom", Object.assign(socket, { user }))).rejects.toThrow(REFUSAL);
  expect(await get("custom")).not.toHaveProperty("user");
});

test("a withdrawn permission stays removed while the user is logged in", async () => {
  await set("admin", { cookie, passport: { user: 1 }, adminUntil: 1 });
  const late = await load("admin");
  await set("admin", { cookie, passport: { user: 1 } });
  await set("admin", Object.assign(late, { theme: "dark" }));

  await expect(set("admin", Object.assign(late, { adminUntil: 2 }))).rejects.toThrow(`${REFUSAL} "adminUntil"`);
  expect(await get("admin")).toEqual({ cookie: expect.any(Object), passport: { user: 1 }, theme: "dark" });
});

test("a second logout succeeds after the first has destroyed the session", async () => {
  await set("twice", { cookie, passport: { user: 1 }, user: 1, isAdmin: true });
  const second = await load("twice");
  await destroy("twice");
  delete second.passport.user;
  await set("twice", Object.assign(second, { user: null, isAdmin: false }));
  expect(await get("twice")).toBeNull();
});

test("a refused save stores nothing", async () => {
  await set("partial", { cookie, cart: 1, old: 1 });
  const socket = await load("partial");
  await set("partial", { cookie, old: 1 });
  delete socket.old;
  await expect(set("partial", Object.assign(socket, { cart: 2, user: 1 }))).rejects.toThrow(REFUSAL);
  expect(await get("partial")).toEqual({ cookie, old: 1 });
});

test.each([
  ["a flag", { isLoggedIn: true }, { isLoggedIn: false }, (data) => (data.isLoggedIn = true)],
  ["another user", { passport: { user: 1 }, token: "a" }, { passport: { user: 2 } }, (data) => (data.token = "b")],
  ["a nested login", { auth: { user: 1, seen: 1 } }, { auth: { seen: 2 } }, (data) => (data.auth = { user: 1, seen: 2 })],
])("an assignment does not undo a logout with %s", async (id, login, logout, assign) => {
  await set(id, { cookie, ...login });
  const socket = await load(id);
  await set(id, socket);
  await set(id, { cookie, ...logout });
  assign(socket);
  const outcome = await set(id, socket).catch((error) => error.message);
  expect(await get(id)).toEqual({ cookie, ...logout });
  expect(outcome).toMatch(REFUSAL);
});

test("a change inside the object's own login does not undo a logout", async () => {
  const socket = { cookie, user: { token: "old" } };
  await set("own", socket);
  await set("own", { cookie });
  socket.user.token = "new";
  const outcome = await set("own", socket).catch((error) => error.message);
  expect(await get("own")).toEqual({ cookie });
  expect(outcome).toMatch(REFUSAL);
});

test.each(["after a deletion", "during a save"])("a notice is repeated %s", async (id) => {
  const socket = { cookie, notice: "a" };
  await set(id, socket);
  await set(id, { cookie, notice: "b" });
  if (id === "after a deletion") {
    delete socket.notice;
    socket.notice = "a";
  } else {
    put.mockImplementationOnce((...args) => {
      socket.notice = "a";
      return bucket.put(...args);
    });
    await set(id, Object.assign(socket, { count: 1 }));
  }
  await set(id, socket);
  expect(await get(id)).toHaveProperty("notice", "a");
});

/**
 * Serves one request with a handler, and returns the response, or "closed" if there is none.
 * @param {import("express").RequestHandler} handler
 */
async function visit(handler) {
  const app = require("express")().set("env", "test");
  app.use(require("express-session")({ store, secret: "test", resave: false, saveUninitialized: false }));
  app.get("/", async (req, res, next) => {
    req.session.user = 1;
    await promisify(req.session.save).call(req.session);
    await promisify(req.session.reload).call(req.session); // As in a later request, the session comes from the store.
    await handler(req, res, next);
  });
  const errors = [];
  app.use((error, req, res, next) => errors.push(error) && next(error));

  const server = await new Promise((resolve) => app.listen(0, "127.0.0.1", function () { resolve(this); }));
  try {
    const response = await fetch(`http://127.0.0.1:${server.address().port}`, { redirect: "manual" }).catch(() => null);
    const outcome = response ? `${response.status} ${await response.text()}` : "closed";
    await new Promise(setImmediate);
    return { outcome, errors: errors.map(({ message }) => message) };
  } finally {
    server.close().closeAllConnections();
  }
}

/** Responds as `sendFile` does: the body has a length, and is complete before the response ends. */
function pipeBody(res, body) {
  async function* chunks() {
    yield body;
    await new Promise(setImmediate);
  }
  Readable.from(chunks()).pipe(res.set("Content-Length", body.length));
}

test("a logout does not abort a streamed response", async () => {
  const result = await visit(async (req, res) => {
    await destroy(req.sessionID);
    req.session.seen = 1;
    res.write("first");
    res.end("last");
  });
  expect(result).toEqual({ outcome: "200 firstlast", errors: [] });
});

test.each([
  ["a body", (req, res) => res.send("done"), "closed"],
  ["a redirect", (req, res) => res.redirect("/next"), "closed"],
  ["no body", (req, res) => res.status(204).end(), "closed"],
  ["a stream", (req, res) => res.write("first") && res.end("last"), "closed"],
  ["a piped file", (req, res) => pipeBody(res, "done"), "closed"],
  ["its own error page", (req, res) => req.session.save((error) => res.status(error ? 409 : 200).send("sorry")), "409 sorry"],
  ["a piped error page", (req, res) => req.session.save((error) => pipeBody(res.status(error ? 409 : 200), "sorry")), "409 sorry"],
])("after a refused save, a handler with %s does not report success", async (_, respond, expected) => {
  const { outcome } = await visit(async (req, res) => {
    await set(req.sessionID, { cookie });
    req.session.user = 2;
    respond(req, res);
  });
  expect(outcome).toBe(expected);
});

test("a change is stored before a piped file arrives", async () => {
  const body = "x".repeat(1 << 20);
  let id;
  const { outcome, errors } = await visit((req, res) => {
    id = req.sessionID;
    delete req.session.user;
    pipeBody(res, body);
  });
  expect([outcome === `200 ${body}`, errors]).toEqual([true, []]);
  expect(await get(id)).not.toHaveProperty("user");
});

test("the end of a session does not abort a piped file", async () => {
  const result = await visit(async (req, res) => {
    await destroy(req.sessionID);
    req.session.seen = 1;
    pipeBody(res, "done");
  });
  expect(result).toEqual({ outcome: "200 done", errors: [] });
});

test.each([
  ["succeeds", "204 ", () => {}],
  ["fails", "closed", () => remove.mockRejectedValueOnce(new Error("rejected"))],
])("the response waits for a logout without a callback that %s", async (_, expected, prepare) => {
  prepare();
  const { outcome } = await visit((req, res) => {
    req.session.destroy();
    res.status(204).end();
  });
  expect(outcome).toBe(expected);
});

test("a late copy of the first write brings no login back", async () => {
  await set("late", { cookie, user: 1 });
  await destroy("late");
  await bucket.put(...put.mock.calls[0]);
  expect(await get("late")).toEqual({ cookie });
});

test("a creation with an unknown outcome is repeated", async () => {
  put.mockImplementationOnce(async (...args) => {
    await bucket.put(...args);
    throw new UnknownOutcomeError("forgotten", {});
  });
  await set("unknown", { cookie, user: 1 });
  expect(await get("unknown")).toEqual({ cookie, user: 1 });
});

test("a session that is up to date is not written", async () => {
  await set("fresh", { cookie: { expires: new Date(Date.now() + 86_400_000) }, user: 1 });
  put.mockClear();
  await set("fresh", await get("fresh"));
  expect(put).not.toHaveBeenCalled();
});

test("wrong arguments are rejected", () => {
  expect(() => new CartwheelStore({ client: db })).toThrow("must be a client");
  expect(() => new CartwheelStore(db, { prefix: "a" })).toThrow("no option");
  expect(() => new CartwheelStore(db, { loginFields: ["user"] })).toThrow("no option");
  expect(() => new CartwheelStore(db, { removalWins: true })).toThrow("no option");
});
