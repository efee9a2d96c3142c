"""The test's plant on open62541, through its makers' Python package o6. Arguments: PORT DIRECTORY FIRST_COUNT.

Without a licence, o6 ends the process after ten minutes. The test takes less than one.
"""

import sys
import time
from pathlib import Path
from typing import Any

import o6
from o6.ns import ns0
from o6.server import AccessControl
from o6.util import createSelfSignedCertificate

URI = "urn:sluice:test"


class Logins(AccessControl):
    def activateSession(self, endpoint: Any, certificate: bytes, session: Any, token: Any) -> Any:
        if isinstance(token, ns0.datatypes.UserNameIdentityToken):
            if (token.userName, bytes(token.password)) == ("operator", b"secret"):
                return None
        return super().activateSession(endpoint, certificate, session, token)


def main(port: int, directory: Path, count: int) -> None:
    key, certificate = directory / "key.der", directory / "certificate.der"
    if not key.exists():
        key_bytes, certificate_bytes = createSelfSignedCertificate(appUri=URI)
        key.write_bytes(key_bytes)
        certificate.write_bytes(certificate_bytes)
    server = o6.Server(port=port, certificate=certificate, privateKey=key, applicationUri=URI,
                       acceptAllCertificates=True, accessControl=Logins(username=True))
    plant = server.addObject("Plant", server.objects)

    def add(name: str, value: Any, **properties: Any) -> Any:
        variable = server.addVariable(name, plant, value, parentReference=ns0.reftypes.HasComponent)
        for label, content in properties.items():
            server.addVariable(label, variable, content, ns=0, typeDefinition=ns0.vartypes.PropertyType,
                               parentReference=ns0.reftypes.HasProperty)
        return variable

    counter = add("Counter", o6.UInt32(count))
    add("Temperature", 21.5, EngineeringUnits=ns0.datatypes.EUInformation(displayName=o6.LocalizedText("°C")))
    add("Setpoint", o6.Float(20), EURange=ns0.datatypes.Range(low=5.0, high=30.0))
    add("State", o6.UInt32(1), EnumStrings=[o6.LocalizedText("running"), o6.LocalizedText("tripped")])
    add("Total", o6.Int64(2**53 + 1))
    add("Levels", [1.5, 2.5])

    with server:
        while True:
            count += 1
            server.write(counter, o6.UInt32(count))
            print("count", count, int(time.time() * 1000), flush=True)
            time.sleep(0.3)


main(int(sys.argv[1]), Path(sys.argv[2]), int(sys.argv[3]))
