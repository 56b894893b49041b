// The test compiles and runs this program as CommonJS and as an ES module. It sends no request.
import session from "express-session";
import { createClient } from "cartwheel-client";
import { CartwheelStore } from "cartwheel-client/express";

const db = createClient();
session({ store: new CartwheelStore(db, { ttl: 1000 }), secret: "test", resave: false, saveUninitialized: false });

export function misuse(): void {
  // @ts-expect-error The bucket holds numbers.
  db.bucket<number>("numbers").put("one", "1");
  // @ts-expect-error The ttl is a number.
  new CartwheelStore(db, { ttl: "1s" });
}
