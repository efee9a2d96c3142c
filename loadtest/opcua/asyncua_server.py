"""The test's plant on asyncua. Arguments: PORT DIRECTORY FIRST_COUNT."""

import asyncio
import sys
from datetime import UTC, datetime
from pathlib import Path

from asyncua import Server, ua
from asyncua.crypto.cert_gen import setup_self_signed_certificate
from cryptography.x509.oid import ExtendedKeyUsageOID


async def main(port: str, directory: Path, count: int) -> None:
    server = Server()
    await server.init()
    server.set_endpoint(f"opc.tcp://127.0.0.1:{port}")
    key, certificate = directory / "key.pem", directory / "certificate.der"
    uses = [ExtendedKeyUsageOID.SERVER_AUTH]
    await setup_self_signed_certificate(key, certificate, server.get_application_uri(), "localhost", uses, {})
    await server.load_certificate(certificate)
    await server.load_private_key(key)

    ns = await server.register_namespace("urn:sluice:test")
    plant = await server.nodes.objects.add_object(ns, "Plant")
    counter = await plant.add_variable(ns, "Counter", count, ua.VariantType.UInt32)
    temperature = await plant.add_variable(ns, "Temperature", 21.5)
    await temperature.add_property(0, "EngineeringUnits", ua.EUInformation(DisplayName=ua.LocalizedText("°C")))
    setpoint = await plant.add_variable(ns, "Setpoint", 20.0, ua.VariantType.Float)
    await setpoint.add_property(0, "EURange", ua.Range(5, 30))
    await setpoint.set_writable()
    state = await plant.add_variable(ns, "State", 1, ua.VariantType.UInt32)
    await state.add_property(0, "EnumStrings", [ua.LocalizedText("running"), ua.LocalizedText("tripped")])
    await plant.add_variable(ns, "Total", 2**53 + 1, ua.VariantType.Int64)
    await plant.add_variable(ns, "Levels", [1.5, 2.5])

    async with server:
        while True:
            count, now = count + 1, datetime.now(UTC)
            await counter.write_value(ua.DataValue(ua.Variant(count, ua.VariantType.UInt32), SourceTimestamp=now))
            print("count", count, int(now.timestamp() * 1000), flush=True)
            await asyncio.sleep(0.3)


asyncio.run(main(sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])))
