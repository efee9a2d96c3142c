"""Serves Modbus units with pymodbus: server.py tcp|rtu PORT_OR_DEVICE SEED DELAY.

Unit 1 has random registers. Unit 2 has the same ones, and delays every other read of address 40 by DELAY seconds.
Other units do not respond.
"""

import asyncio
import itertools
import random
import struct
import sys

from pymodbus.server import ModbusSerialServer, ModbusTcpServer
from pymodbus.simulator import DataType, SimData, SimDevice

COUNT = 300


def tables(seed: int) -> tuple[list[SimData], list[SimData], list[SimData], list[SimData]]:
    rng = random.Random(seed)

    def bits() -> list[SimData]:
        return [SimData(0, values=[rng.random() < 0.5 for _ in range(32)], datatype=DataType.BITS)]

    def registers() -> list[SimData]:
        # Each register is the high half of a float, so that both word orders give ordinary numbers.
        values = [struct.unpack(">HH", struct.pack(">f", rng.uniform(-1000, 1000)))[0] for _ in range(COUNT)]
        return [SimData(0, values=values, datatype=DataType.REGISTERS)]

    return bits(), bits(), registers(), registers()


async def main(mode: str, where: str, seed: int, delay: float) -> None:
    late = itertools.cycle([True, False])

    async def slow(_function: int, _start: int, address: int, *_: object) -> None:
        if address == 40 and next(late):
            await asyncio.sleep(delay)

    units = [SimDevice(1, tables(seed)), SimDevice(2, tables(seed), action=slow)]
    server: ModbusTcpServer | ModbusSerialServer
    if mode == "tcp":
        server = ModbusTcpServer(units, address=("127.0.0.1", int(where)), ignore_missing_devices=True)
    else:
        server = ModbusSerialServer(units, port=where, baudrate=19200, ignore_missing_devices=True)
    await server.serve_forever(background=True)
    print("ready", flush=True)
    await asyncio.Event().wait()


asyncio.run(main(sys.argv[1], sys.argv[2], int(sys.argv[3]), float(sys.argv[4])))
