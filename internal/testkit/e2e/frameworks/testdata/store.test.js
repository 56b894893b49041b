// Tests of the store's methods, which Jest runs without a configuration.
const { promisify } = require("node:util");
const { createClient, UnknownOutcomeError } = require("cartwheel-client");
const { CartwheelStore } = require("cartwheel-client/express");

const db = createClient({ endpoints: process.env.ENDPOINT });
const bucket = db.bucket("logins", { type: "consistent" });
const put = jest.spyOn(Object.getPrototypeOf(bucket), "put");
const store = new CartwheelStore(db, { bucket: "logins" });
const [get, load, set, touch, destroy] = ["get", "load", "set", "touch", "destroy"].map((name) => promisify(store[name]).bind(store));
const cookie = {};

jest.setTimeout(120_000);
beforeEach(() => put.mockClear());
afterAll(() => db.close());

test("a new object replaces the session, and is encoded by JSON.stringify", async () => {
  await set("json", { cookie, old: 1 });
  await set("json", { cookie, quantity: 1e16, date: new Date(0), ratio: NaN });
  expect(await get("json")).toEqual({ cookie, quantity: 1e16, date: "1970-01-01T00:00:00.000Z", ratio: null });
});

test("calls take effect in their order", async () => {
  const data = { cookie, user: 1 };
  const results = await Promise.all([set("order", data), get("order"), destroy("order"), set("order", data), get("order")]);
  expect(results[1]).toEqual(data);
  expect(results[4]).toBeNull();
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
  await expect(set("passport", refresh)).rejects.toThrow("may be a logout");
  const login = await load("passport");
  expect(login.passport).toEqual({});
  login.passport.user = 2;
  await set("passport", login);
  expect((await get("passport")).passport).toEqual({ user: 2 });
});

test("a removal inside a field stays, but a new flash message is kept", async () => {
  await set("nested", { cookie, auth: { user: 1, role: "admin", seen: 1 }, flash: { info: ["old"] } });
  const [logout, other] = [await load("nested"), await load("nested")];
  await set("nested", Object.assign(logout, { auth: { role: null, seen: 1 }, flash: {} }));
  other.auth.seen = 2;
  other.flash.info.push("new");
  await set("nested", other);
  const { auth, flash } = await get("nested");
  expect([auth, flash]).toEqual([{ role: null, seen: 2 }, { info: ["old", "new"] }]);
});

test("a long-lived object repeats a notice", async () => {
  await set("socket", { cookie, user: 1 });
  const socket = await load("socket");
  for (const notice of ["a", "b", "b"]) {
    await set("socket", Object.assign(socket, { notice }));
    const page = await load("socket");
    expect(page.notice).toBe(notice);
    delete page.notice;
    await set("socket", page);
  }
});

test("a login in unknown fields stays removed, however often it is assigned", async () => {
  await set("custom", { cookie, user: 1 });
  const socket = await load("custom");
  await set("custom", { cookie });
  await set("custom", socket);
  for (const user of [1, 2, 3]) await expect(set("custom", Object.assign(socket, { user }))).rejects.toThrow("may be a logout");
  expect(await get("custom")).not.toHaveProperty("user");
});

test("with passport, other fields are guarded only after a logout", async () => {
  await set("cart", { cookie, passport: { user: 1 }, cart: ["old"] });
  const shopper = await load("cart");
  await set("cart", { cookie, passport: { user: 1 } });
  await set("cart", Object.assign(shopper, { cart: ["tea"] }));
  expect((await get("cart")).cart).toEqual(["tea"]);
  await set("cart", { cookie, passport: {} });
  await expect(set("cart", Object.assign(shopper, { cart: ["rum"] }))).rejects.toThrow("may be a logout");
});

test("a second logout succeeds after the first has destroyed the session", async () => {
  await set("twice", { cookie, passport: { user: 1 }, user: 1, isAdmin: true });
  const second = await load("twice");
  await destroy("twice");
  delete second.passport.user;
  await set("twice", Object.assign(second, { user: null, isAdmin: false }));
  expect(await get("twice")).toBeNull();
});

test("a refused save does not repeat the fields that it has stored", async () => {
  await set("partial", { cookie, cart: 1 });
  const socket = await load("partial");
  await set("partial", { cookie });
  await set("partial", Object.assign(socket, { cart: 2, user: 1 })).catch(() => {});
  expect(await get("partial")).toHaveProperty("user");
  await set("partial", { cookie });
  const outcome = await set("partial", socket).catch((error) => error.message);
  expect(await get("partial")).not.toHaveProperty("user");
  expect(outcome).toMatch("may be a logout");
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
  expect(outcome).toMatch("may be a logout");
});

test("a change inside the object's own login does not undo a logout", async () => {
  const socket = { cookie, user: { token: "old" } };
  await set("own", socket);
  await set("own", { cookie });
  socket.user.token = "new";
  const outcome = await set("own", socket).catch((error) => error.message);
  expect(await get("own")).toEqual({ cookie });
  expect(outcome).toMatch("may be a logout");
});

test.each(["after a deletion", "during a save"])("a notice is repeated %s", async (id) => {
  const socket = { cookie, notice: "a" };
  await set(id, socket);
  await set(id, { cookie });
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

test("a logout does not abort a streamed response", async () => {
  const app = require("express")().set("env", "test");
  app.use(require("express-session")({ store, secret: "test", resave: false, saveUninitialized: false }));
  app.get("/", async (req, res) => {
    req.session.user = 1;
    await promisify(req.session.save).call(req.session);
    await destroy(req.sessionID);
    req.session.seen = 1;
    res.write("first");
    res.end("last");
  });
  const errors = [];
  app.use((error, req, res, next) => errors.push(error) && next(error));
  const server = await new Promise((resolve) => app.listen(0, "127.0.0.1", function () { resolve(this); }));
  try {
    expect(await (await fetch(`http://127.0.0.1:${server.address().port}`)).text()).toBe("firstlast");
    await new Promise(setImmediate);
    expect(errors).toEqual([]);
  } finally {
    server.close().closeAllConnections();
  }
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

/** @param {import("cartwheel-client/express").StoreOptions} options */
function openStore(options) {
  const other = new CartwheelStore(db, { bucket: "logins", ...options });
  return { load: promisify(other.load).bind(other), set: promisify(other.set).bind(other) };
}

test("removalWins keeps every removal, and stores the other changes", async () => {
  const other = openStore({ removalWins: true });
  const passport = { user: 1 };
  await set("wins", { cookie, passport, admin: 1, token: 1, cart: { tea: 1, rum: 1 }, flash: { info: ["old"] }, old: 1 });
  const late = await other.load("wins");
  await set("wins", { cookie, passport, cart: { rum: 1 }, flash: {}, old: 1 });

  delete late.old;
  for (const count of [2, 3]) {
    await other.set("wins", Object.assign(late, { admin: count, token: null, cart: { tea: count, rum: count }, flash: { info: ["new"] } }));
    expect(await get("wins")).toEqual({ cookie: expect.any(Object), passport, cart: { rum: count }, flash: { info: ["new"] } });
  }
  expect(Object.getOwnPropertyDescriptor(late, "admin")).toHaveProperty("value", 3);

  await destroy("wins");
  await other.set("wins", Object.assign(late, { admin: 4 }));
  expect(await get("wins")).toBeNull();
});

test.each([
  ["a nested login", { auth: { user: 1 } }, { auth: {} }, 1],
  ["a flag", { isLoggedIn: true }, { isLoggedIn: false }, 1],
  ["a changed field", { count: 1 }, { count: 0 }, 0],
  ["a message", { flash: { info: ["a"] } }, {}, 0],
  ["a notice with passport", { passport: { user: 1 }, notice: 1 }, { passport: { user: 1 } }, 0],
])("the number of warnings for repeating %s", async (name, own, remaining, count) => {
  const id = `warning for ${name}`;
  const other = openStore({});
  const socket = { cookie, ...own };
  await other.set(id, socket);

  const warn = jest.spyOn(console, "warn").mockImplementation(() => {});
  try {
    for (let round = 0; round < 2; round++) {
      await set(id, { cookie, ...remaining });
      await other.set(id, Object.assign(socket, own));
      expect(await get(id)).toEqual({ cookie, ...own });
      expect(warn).toHaveBeenCalledTimes(count);
    }
  } finally {
    warn.mockRestore();
  }
});

test("wrong arguments are rejected", () => {
  expect(() => new CartwheelStore({ client: db })).toThrow("must be a client");
  expect(() => new CartwheelStore(db, { prefix: "a" })).toThrow("no option");
  expect(() => new CartwheelStore(db, { loginFields: "user" })).toThrow("must be an array");
  expect(() => new CartwheelStore(db, { removalWins: "false" })).toThrow("true or false");
  expect(() => new CartwheelStore(db, { removalWins: true, loginFields: ["user"] })).toThrow("either");
});
